"""The checklists and the form that lead a new team to its first key."""
