"""Re-creates containers through Docker's API, in the steps that Portainer and Watchtower take."""

from tests.live.harness import engine


def recreate(name, client=None, new_name=None, keeps_old=False, edit=lambda _request: None):
    """Stop a container, set it aside, and start a copy in its place. `edit` may change the request that creates the copy."""
    api = (client or engine()).api
    old = api.inspect_container(name)
    endpoints = {
        network: {"IPAMConfig": endpoint["IPAMConfig"], "Aliases": endpoint["Aliases"]}
        for network, endpoint in old["NetworkSettings"]["Networks"].items()
    }
    request = {**old["Config"], "HostConfig": old["HostConfig"], "NetworkingConfig": {"EndpointsConfig": endpoints}}
    edit(request)
    api.stop(old["Id"])
    api.rename(old["Id"], f"{name}-old")
    for network in endpoints if old["State"]["Running"] else ():
        api.disconnect_container_from_network(old["Id"], network, force=True)
    created = api.create_container_from_config(request, name=new_name or name)["Id"]
    if old["State"]["Running"]:
        api.start(created)
    if not keeps_old:
        api.remove_container(old["Id"])
    return created
