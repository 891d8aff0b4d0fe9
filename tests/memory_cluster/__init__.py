"""A cluster in memory and in virtual time, behind the real Talos and Kubernetes clients. It opens no connection.

The fixture ``memory`` has the control planes cp1 to cp3 and the workers w1 and w2. Each worker runs one pod, such as
app-w1. The fixture ``empty_memory`` has no machines yet. Both work in async tests, and with code that calls
``asyncio.run``. ``memory.workloads`` adds controllers whose pods come back. test_operations.py has examples.
"""
