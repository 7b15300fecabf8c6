"""Passwords in a user's shell command."""

import pytest

from topologies.util.shell_secrets import redact, secrets_in


@pytest.mark.parametrize(
    "command",
    [
        "redis-cli -p 26379 -a s3cret sentinel failover main",
        "docker exec one sh -c 'valkey-cli -a s3cret shutdown'",
        """ssh db "redis-cli -a \\"s3cret\\" shutdown" """,
        "redis-cli -a 'a s3cret;' ping",
        "redis-cli --user ops --pass s3cret ping",
        "redis-cli -u redis://ops:s3cret%21@db:6379 ping",
        "redis-cli -u redis://:at@s3cret@db ping",
        "REDISCLI_AUTH=s3cret redis-cli ping",
        "AWS_SECRET_ACCESS_KEY=s3cret aws elasticache test-failover",
        "aws elasticache modify-replication-group --auth-token s3cret",
        "helm upgrade redis ./chart --set auth.password=s3cret",
        "redis-server --requirepass s3cret --masterauth s3cret &",
        "redis-cli config set requirepass s3cret",
        "redis-cli -p 26379 sentinel set main auth-pass s3cret",
        "echo AUTH ops s3cret | nc db 6379",
        "curl -H 'Authorization: Bearer s3cret' https://api.test/failover",
        "curl -u ops:s3cret https://api.test/failover",
    ],
)
def test_a_password_is_recognized_by_its_place(command):
    assert "s3cret" not in redact(command, secrets_in(command))


@pytest.mark.parametrize(
    "command",
    [
        "docker ps -a -q | xargs docker kill",
        "redis-cli ping; ls -a /data",
        "redis-cli -u redis://db:6379/0 ping",
        "redis-cli --no-auth-warning --askpass -p 6379 ping",
        "kubectl -n auth delete pod redis-0",
        'redis-cli -a "$UNSET_PASSWORD" ping',
    ],
)
def test_a_command_without_a_password_stays_readable(command):
    assert redact(command, secrets_in(command)) == command


def test_the_value_of_a_variable_is_hidden_in_the_output(monkeypatch):
    monkeypatch.setenv("REDIS_PASSWORD", "s3cret")
    assert redact("+ redis-cli -a s3cret", secrets_in('set -x; redis-cli -a "${REDIS_PASSWORD}"')) == "+ redis-cli -a ***"


@pytest.mark.parametrize("text", ["p@ss w/rd", "p%40ss%20w%2Frd", "p%40ss+w%2Frd", "p%40ss%20w/rd"])
def test_a_known_password_is_hidden_in_every_encoding(text):
    assert redact(text, ["p@ss w/rd", ""]) == "***"
