"""Small tools that know nothing about Redis or stacks."""
