"""Whether a stack is healthy: `observing` reads facts, `diagnosing` judges them, and `gather.py` chooses what to read."""
