package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"time"

	"github.com/redis/go-redis/v9"
)

type address [2]any // host and port

type place struct {
	URL          string
	Sentinels    []address
	Service      string
	StartupNodes []address         `json:"startup_nodes"`
	AddressRemap map[string]string `json:"address_remap"`
}

type stack struct {
	Topology, Username, Password, CA string
	Inside, Host                     place
}

const untilTheContextEnds = 1000 // retries

// connect makes a client for a cluster, for the primary that sentinels know, or for a standalone server.
// It repeats a call until the call's context ends.
func connect() (redis.UniversalClient, error) {
	text, err := os.ReadFile(cmp.Or(os.Getenv("CONNECTION"), "connection.json"))
	if err != nil {
		return nil, err
	}
	var to stack
	if err := json.Unmarshal(text, &to); err != nil {
		return nil, err
	}
	side := to.Inside // in the stack's Docker network
	if os.Getenv("PLACE") == "host" {
		side = to.Host // on the machine where the nodes' ports are published
	}
	// The dialer checks certificates, but only TLSConfig makes a cluster client take the nodes' TLS ports.
	encryption := verified(to.CA)
	options := &redis.UniversalOptions{
		Username: to.Username, Password: to.Password,
		TLSConfig: encryption, Dialer: dialer(side.AddressRemap, encryption),
		ReadTimeout:   2 * time.Second,
		DialerRetries: 1, MinRetryBackoff: 50 * time.Millisecond, MaxRetryBackoff: 250 * time.Millisecond,
	}
	switch to.Topology {
	case "cluster":
		options.Addrs, options.MaxRedirects = texts(side.StartupNodes), untilTheContextEnds
		cluster := options.Cluster()
		cluster.ClusterStateReloadInterval = time.Second // a dead node does not say who took over; the default is a minute
		return redis.NewClusterClient(cluster), nil
	case "sentinel":
		options.Addrs, options.MasterName = texts(side.Sentinels), side.Service
		options.SentinelUsername, options.SentinelPassword = to.Username, to.Password
		options.MaxRetries = untilTheContextEnds
	case "standalone":
		server, err := url.Parse(side.URL)
		if err != nil {
			return nil, err
		}
		options.Addrs, options.MaxRetries = []string{server.Host}, untilTheContextEnds
	default:
		return nil, fmt.Errorf("go-redis does not find the primary of a %s stack by itself: ask the nodes for ROLE", to.Topology)
	}
	return redis.NewUniversalClient(options), nil
}

// verified is TLS with the stack's own authority; nil without TLS.
func verified(ca string) *tls.Config {
	if ca == "" {
		return nil
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(ca))
	return &tls.Config{RootCAs: roots}
}

// dialer reaches the addresses that nodes announce. With TLS, the server has to show a certificate for the address.
func dialer(remap map[string]string, encryption *tls.Config) func(context.Context, string, string) (net.Conn, error) {
	plain := &net.Dialer{Timeout: time.Second}
	dial := plain.DialContext
	if encryption != nil {
		dial = (&tls.Dialer{NetDialer: plain, Config: encryption}).DialContext
	}
	return func(ctx context.Context, network, announced string) (net.Conn, error) {
		connection, err := dial(ctx, network, cmp.Or(remap[announced], announced))
		if errors.Is(err, context.DeadlineExceeded) {
			// A server that hangs does not answer the TLS handshake. go-redis repeats a call only if dialing has failed.
			return nil, &net.OpError{Op: "dial", Net: network, Err: err}
		}
		return connection, err
	}
}

func texts(addresses []address) (found []string) {
	for _, one := range addresses {
		found = append(found, fmt.Sprintf("%v:%v", one[0], one[1]))
	}
	return found
}
