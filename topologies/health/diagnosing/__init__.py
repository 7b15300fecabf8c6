"""Turns the facts about a stack into problems, their causes and advice. Pure."""
