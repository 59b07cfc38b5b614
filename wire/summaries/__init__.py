"""Summaries for approvers of what a request would do, built from its intent and signed documents (R8).

No summary contains free text, or states anything that the documents do not prove. The coordinator and every
node build the same wording from their own copies of the documents (R10), so that people can compare them.
"""
