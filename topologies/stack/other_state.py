"""What commands say about a stack that belongs to another Pulumi state than theirs. Pure."""

SHARING = (
    "Each user has a Pulumi state of their own, and so do sudo and cron with another home folder. Run the command as the user "
    "who created the stack, or share that state with the same PULUMI_BACKEND_URL and PULUMI_CONFIG_PASSPHRASE_FILE"
)


def of_other_state(stack: str, owner: str) -> str:
    """The fact, and the harmless way to work on that stack."""
    return f"the stack {stack} on this Docker engine belongs to another Pulumi state (owner id {owner}). {SHARING}"


def adoption_cost(stack: str) -> str:
    """What it costs to adopt a stack without the passphrase of its state."""
    return (
        f"every node of stack {stack} is replaced at once, and it gets new passwords and certificates, which locks out its "
        "applications and its former owner"
    )


def of_former_name(before: str, now: str) -> str:
    return (
        f"stack {before} cannot become {now}: its volumes have that name, so it would start again without its data. Undo the "
        "renaming (of the Pulumi stack, the project or the component), or declare a new stack and copy the data"
    )
