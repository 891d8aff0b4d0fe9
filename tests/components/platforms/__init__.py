"""Tests that hold on every platform with VMs. They deploy the mocked program to the fake providers."""
