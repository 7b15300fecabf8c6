// go-redis: a counter.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"
)

type stack struct {
	Username, Password string
	Inside             struct {
		Service   string
		Sentinels [][2]any
	}
}

func main() {
	var to stack
	text, err := os.ReadFile(os.Getenv("CONNECTION"))
	if err == nil {
		err = json.Unmarshal(text, &to)
	}
	if err != nil {
		panic(err)
	}
	var sentinels []string
	for _, address := range to.Inside.Sentinels {
		sentinels = append(sentinels, fmt.Sprintf("%v:%v", address[0], address[1]))
	}
	client := redis.NewFailoverClient(&redis.FailoverOptions{
		MasterName: to.Inside.Service, SentinelAddrs: sentinels,
		SentinelUsername: to.Username, SentinelPassword: to.Password,
		Username: to.Username, Password: to.Password,
		DialTimeout: time.Second, ReadTimeout: 2 * time.Second,
		// Together longer than a failover: about 100 tries, 0.25 s apart. The default of 3 is over in a moment.
		MaxRetries: 100, MinRetryBackoff: 50 * time.Millisecond, MaxRetryBackoff: 250 * time.Millisecond,
	})

	seconds, _ := strconv.ParseFloat(os.Getenv("SECONDS_TO_RUN"), 64)
	done, errors, longest := 0, []string{}, 0.0
	for end := time.Now().Add(time.Duration(seconds * float64(time.Second))); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		began := time.Now()
		if err := client.Incr(context.Background(), "visits").Err(); err != nil {
			errors = append(errors, err.Error())
		} else {
			done++
		}
		longest = max(longest, time.Since(began).Seconds())
	}
	_ = json.NewEncoder(os.Stdout).Encode(map[string]any{"done": done, "errors": errors, "longest_seconds": longest})
}
