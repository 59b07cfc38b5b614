"""The steps of the state machine: what the coordinator and the holders can do.

A step is a function of the scene and of drawn arguments. It acts on one of the latest requests, so that the
steps of an attack meet often. No step knows what the nodes should answer: only the model does.
"""
