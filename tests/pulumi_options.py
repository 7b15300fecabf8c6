"""What each resource option of Pulumi does to a component, as Python source for `test_pulumi_options.py`."""

SET_AT_ONCE = {
    "parent": "pulumi.ComponentResource('shop:index:Group', 'group', None, ResourceOptions(retain_on_delete=True))",
    "depends_on": "[other]",
    "providers": "[pulumi_docker.Provider('mine')]",
    "aliases": "[Alias(name='former')]",
    "deleted_with": "pulumi.ComponentResource('shop:index:Machine', 'machine')",
    "hooks": "pulumi.ResourceHookBinding(after_update=[lambda args: None])",
    "delete_before_replace": "True",
    "ignore_changes": "['labels', 'memory']",
    "replace_on_changes": "['*']",
    "replacement_trigger": "TEAM",
    "replace_with": "[other]",
    "version": "'1.0.0'",
    "plugin_download_url": "'file:///nowhere'",
    "additional_secret_outputs": "['inventory']",
    "custom_timeouts": "pulumi.CustomTimeouts(create='1s', update='1s', delete='1s')",
    "hide_diffs": "['labels']",
}
"""Options that work or have no effect. One stack gets them all, changes, and loses them again."""
TESTED_ELSEWHERE = {
    "protect": "in a test of its own, because Pulumi does not replace a protected component",
    "provider": "tests/program/test_component.py; Pulumi merges it into `providers`",
    "transforms": "tests/live/provision/test_transforms.py",
    "transformations": "tests/live/provision/test_transforms.py",
    "state_migrations": "the engine runs them on the state, before it sees the component",
}
