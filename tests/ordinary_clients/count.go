// Counts in cluster mode until the input ends: a part of the measurement `elastic`.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
)

const keys = 64

func main() {
	client := redis.NewClusterClient(&redis.ClusterOptions{
		Addrs: []string{"127.0.0.1:" + os.Args[1]},
		// Without this option, the library takes SMIGRATED but does not refresh its slots.
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeAuto},
	})
	var ended atomic.Bool
	go func() {
		io.Copy(io.Discard, os.Stdin)
		ended.Store(true)
	}()
	fmt.Println(redis.Version())
	var answered, wrong int64
	var longest time.Duration
	errors := []string{}
	for !ended.Load() {
		begun := time.Now()
		value, err := client.Incr(context.Background(), fmt.Sprint("go:", answered%keys)).Result()
		if err != nil {
			errors = append(errors, err.Error())
		} else {
			if value != answered/keys+1 {
				wrong++
			}
			answered++
		}
		longest = max(longest, time.Since(begun))
	}
	json.NewEncoder(os.Stdout).Encode([]any{answered, errors, wrong, longest.Milliseconds()})
}
