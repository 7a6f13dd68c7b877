package client

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/sys/diskid"
)

const (
	// membersWait is how long the leader may ask other members before it changes the cluster.
	membersWait = 10 * time.Second
	// transferWait is how long a backup or a restore may take.
	transferWait = 15 * time.Minute
)

// Status returns the state of the node that answers.
func (c *Client) Status(ctx context.Context) (*wire.Status, error) {
	return get[wire.Status](ctx, c, wire.RouteStatus, nil)
}

// StoreID returns the ID of the store, as in [Tree.StoreID]. It needs no rights.
func (c *Client) StoreID(ctx context.Context) (string, error) {
	a, err := c.Do(ctx, Call{Method: http.MethodGet, Path: wire.RouteStatus})
	if err != nil {
		return "", err
	}
	return a.Header.Get(wire.HeaderStore), nil
}

// Ready waits until the node at endpoint can serve reads and its cluster commits writes, for up to
// Config.Timeout. It needs no credential.
func (c *Client) Ready(ctx context.Context, endpoint string) error {
	_, err := c.do(ctx, Call{Method: http.MethodGet, Path: wire.RouteReady, Endpoint: endpoint})
	return err
}

// Cluster returns the members and the leader.
func (c *Client) Cluster(ctx context.Context) (*wire.Cluster, error) {
	return get[wire.Cluster](ctx, c, wire.RouteCluster, nil)
}

// PromoteMember gives a replica a vote.
func (c *Client) PromoteMember(ctx context.Context, name string) (*wire.Cluster, error) {
	return post[wire.Cluster](ctx, c, Call{Path: wire.RoutePromote, AtMostOnce: true, Wait: membersWait}, wire.Promote{Name: name})
}

// RemoveMember removes a node from the cluster for good, which ends its process.
func (c *Client) RemoveMember(ctx context.Context, name string) (*wire.Cluster, error) {
	op := Call{Method: http.MethodDelete, Path: wire.RouteMembers + "/" + url.PathEscape(name), AtMostOnce: true, Wait: membersWait}
	return send[wire.Cluster](ctx, c, op)
}

// TransferLeadership asks the leader to step down in favor of a member, or of any if to is empty. It
// does not wait for the election. Node in the result is the old leader.
func (c *Client) TransferLeadership(ctx context.Context, to string) (*wire.Cluster, error) {
	return post[wire.Cluster](ctx, c, Call{Path: wire.RouteTransfer, AtMostOnce: true, Wait: membersWait}, wire.Transfer{To: to})
}

// FinalizeUpgrade raises the cluster to the level that all nodes know. No node can go back to an older
// build afterwards.
func (c *Client) FinalizeUpgrade(ctx context.Context) (*wire.Finalized, error) {
	return send[wire.Finalized](ctx, c, Call{Method: http.MethodPost, Path: wire.RouteFinalize, Wait: membersWait})
}

// Backup downloads a backup into save, which works like Call.Sink. It accepts Stale. If the node encrypts its
// scheduled backups, this one is an age file for the same keys.
func (c *Client) Backup(ctx context.Context, save func(io.Reader) error, options ...ReadOption) error {
	op := backupCall(wire.TypeEncryptedBackup+", "+wire.TypeBytes, options)
	op.Sink = save
	_, err := c.do(ctx, op)
	return err
}

// PlainBackup is Backup for a file that is never encrypted. save also gets the public keys for which Backup would
// have encrypted it.
func (c *Client) PlainBackup(ctx context.Context, save func(backup io.Reader, recipients []string) error, options ...ReadOption) error {
	return c.PlainBackupIn(ctx, "", save, options...)
}

// PlainBackupIn is PlainBackup for a file that save writes into dir. If a node has its data on the same disk, and the
// file would leave too little space for its writes, the backup is refused with wire.CodeStorageLow.
func (c *Client) PlainBackupIn(ctx context.Context, dir string, save func(backup io.Reader, recipients []string) error, options ...ReadOption) error {
	var recipients []string
	op := backupCall(wire.TypeBytes, options)
	if disk := diskid.Of(dir); disk != "" {
		op.Header.Set(wire.HeaderDisk, disk)
	}
	op.beforeSink = func(h http.Header) {
		recipients = strings.Fields(strings.ReplaceAll(h.Get(wire.HeaderRecipients), ",", " "))
	}
	op.Sink = func(backup io.Reader) error { return save(backup, recipients) }
	_, err := c.do(ctx, op)
	return err
}

func backupCall(accept string, options []ReadOption) Call {
	return Call{
		Method: http.MethodGet, Path: wire.RouteBackup, Query: readQuery(options), Header: http.Header{"Accept": {accept}}, Wait: transferWait,
	}
}

// RestoreSource is a backup, and how to restore it.
type RestoreSource struct {
	Open     func() (io.ReadCloser, int64, error) // returns the backup and its length, once for each try
	Access   bool                                 // also add the principals and secrets of the backup
	MinEpoch uint64                               // the lowest epoch for new tokens

	// A backup is refused if its cluster had a protection that this one lacks, unless one of these allows it.
	AllowOpen      bool // access control
	AllowPlainDisk bool // encrypted disks
}

// Restore replaces the store's contents with a backup. All locks end, and all tokens become stale. It
// accepts RequestID and RequestBase.
func (c *Client) Restore(ctx context.Context, from RestoreSource, options ...WriteOption) (*wire.Restored, error) {
	return restore[wire.Restored](ctx, c, url.Values{}, from, options)
}

// CheckRestore returns what Restore would do, and changes nothing.
func (c *Client) CheckRestore(ctx context.Context, from RestoreSource, options ...WriteOption) (*wire.Forecast, error) {
	return restore[wire.Forecast](ctx, c, url.Values{"dry-run": {"true"}}, from, options)
}

func restore[T any](ctx context.Context, c *Client, q url.Values, from RestoreSource, options []WriteOption) (*T, error) {
	opts := collectOptions(options)
	if err := opts.allow("Restore", 0); err != nil {
		return nil, err
	}
	if from.MinEpoch > 0 {
		q.Set("min-epoch", wire.FormatNumber(from.MinEpoch))
	}
	if from.Access {
		q.Set("access", "true")
	}
	header := http.Header{"Content-Type": {wire.TypeBytes}}
	if from.AllowOpen {
		header.Add(wire.HeaderPrefer, wire.PreferAllowOpen)
	}
	if from.AllowPlainDisk {
		header.Add(wire.HeaderPrefer, wire.PreferAllowPlainDisk)
	}
	return send[T](ctx, c, Call{
		Method: http.MethodPost, Path: wire.RouteRestore, Query: q, Header: header,
		GetBody: from.Open, Wait: transferWait, WithRequestID: true, RequestID: opts.requestID, RequestBase: opts.requestBase,
		resent: opts.resent,
	})
}
