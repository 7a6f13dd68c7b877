package cluster

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/fencekv/fencekv/cluster/internal/discovery"
)

// ErrStray is the cause of NotReady at a cluster of one whose configuration names another cluster.
var ErrStray = errors.New("this node is a cluster by itself, but its --peers or --join are another cluster. It serves nobody, and its log says what to do")

// CheckServing returns an *Error while the node must serve no clients, because they may be those of another
// cluster. The node itself refuses writes. It still reads, so that operators can get a backup.
func (n *Node) CheckServing() error { return checkStanding(n.rivals) }

func checkStanding(rivals *discovery.Rivals) error {
	switch rivals.Standing() {
	case discovery.Unchecked:
		return &Error{Reason: NotReady, RetryAfter: time.Second}
	case discovery.Stray:
		return &Error{Reason: NotReady, RetryAfter: time.Second, Err: ErrStray}
	}
	return nil
}

// otherURLs returns the URLs of other nodes in the configuration, sorted.
func (c Config) otherURLs() (urls []string) {
	if c.Join != "" {
		urls = append(urls, c.Join)
	}
	for name, url := range c.Expect {
		if name != c.Identity.Name {
			urls = append(urls, url)
		}
	}
	slices.Sort(urls)
	return urls
}

// storeAt returns the ID of the store at url. Even a refusal may name one.
func (n *Node) storeAt(ctx context.Context, url string) (string, error) {
	hello, err := n.cfg.Greet(ctx, url, n.members.Self)
	return hello.Store, err
}
