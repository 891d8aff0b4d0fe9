"""Foundation guard."""
