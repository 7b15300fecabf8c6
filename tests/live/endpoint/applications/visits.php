<?php
// As under PHP-FPM, every request opens its own connection.
$url = parse_url(getenv("REDIS_URL"));
while (true) {
    try {
        $redis = new Redis();
        $redis->connect($url["host"], $url["port"]);
        $redis->auth([$url["user"], $url["pass"]]);
        echo $redis->incr("visits") ? "ok\n" : "refused\n";
    } catch (RedisException $error) {
        echo "RedisException\n";
    }
    usleep(50000);
}
