import io
import tarfile

from topologies.docker.volumes.copy_to_volume import archive


def test_everybody_can_read_the_files_and_enter_their_folders() -> None:
    """The server's user owns neither."""
    with tarfile.open(fileobj=io.BytesIO(archive({"a/b/node.env": "STACK='é'\n", "top": ""}))) as found:
        modes = {entry.name: (entry.isdir(), entry.mode) for entry in found}
        assert modes == {"a": (True, 0o755), "a/b": (True, 0o755), "a/b/node.env": (False, 0o444), "top": (False, 0o444)}
        text = found.extractfile("a/b/node.env")
        assert text is not None and text.read() == "STACK='é'\n".encode()
