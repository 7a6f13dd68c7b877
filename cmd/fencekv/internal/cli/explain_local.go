package cli

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/internal/certs"
	"github.com/fencekv/fencekv/internal/sys/datadir"
	"github.com/fencekv/fencekv/internal/sys/durable"
	"github.com/fencekv/fencekv/internal/sys/envproxy"
	"github.com/fencekv/fencekv/internal/sys/platform"
	"github.com/fencekv/fencekv/internal/text/shell"
	"github.com/fencekv/fencekv/snapshot"
	"github.com/fencekv/fencekv/snapshot/backupfile"
)

// describeError explains an error that does not come from a node. An error of several lines has its own advice.
func describeError(f *globalFlags, err error) explanation {
	if e, ok := errors.AsType[*tokenError](err); ok {
		return explanation{Wrong: e.wrong, advice: e.advice}
	}
	wrong, advice, complete := strings.Cut(strings.TrimPrefix(err.Error(), "client: "), "\n")
	if complete {
		return explanation{Wrong: wrong, advice: advice}
	}
	if e, ok := errors.AsType[*client.UnavailableError](err); ok {
		reason, advice := networkTrouble(f, e.Err)
		return explanation{Wrong: strings.Replace(wrong, e.Err.Error(), reason, 1), advice: advice}
	}
	if e, ok := errors.AsType[*fs.PathError](err); ok { // people don't care which system call it was
		wrong = strings.Replace(wrong, e.Error(), fmt.Sprintf("%s: %v", e.Path, e.Err), 1)
	}
	_, advice = tlsTrouble(f, err)
	return explanation{Wrong: wrong, advice: cmp.Or(advice, StartAdvice(err), localAdvice(f, err))}
}

// StartAdvice says what to do if a node cannot get its address or directory. Otherwise it returns "".
func StartAdvice(err error) string {
	if foreign, ok := errors.AsType[*durable.ForeignDirError](err); ok {
		advice := "Run the node as that user, or run: " + shell.Command("chown %d %s", os.Geteuid(), foreign.Dir)
		if !holdsStore(foreign.Dir) { // another directory would hide an existing store
			advice += ". If this user may write there, you can instead pass --data " + shell.Word(filepath.Join(foreign.Dir, "fencekv"))
		}
		return advice
	}
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return "Stop the program that uses this port, or choose another port."
	case errors.Is(err, cluster.ErrDirInUse):
		return "Stop the node that uses this directory, or check --data. Delete no file."
	}
	return ""
}

// holdsStore reports whether dir may be a data directory in use, or a part of one.
func holdsStore(dir string) bool {
	for _, d := range []string{dir, filepath.Dir(dir), filepath.Dir(filepath.Dir(dir))} {
		if _, err := os.Lstat(filepath.Join(d, datadir.Identity)); err == nil {
			return true
		}
	}
	return false
}

func localAdvice(f *globalFlags, err error) string {
	for _, known := range []struct {
		err    error
		advice string
	}{
		{errDeclined, ""},
		{context.Canceled, "The command was interrupted. Check how far it got before you run it again."},
		{exec.ErrNotFound, "Check the name of the program, or give its full path."},
		{fs.ErrNotExist, "Check the path. A relative path starts in the current directory."},
		{fs.ErrExist, "Choose another name, or move the file away."},
		{fs.ErrPermission, "Check the owner and mode of the file and its directory, or run as another user."},
		{syscall.EISDIR, "Give the path of a file."},
		{syscall.ENOSPC, "Free some space, or write to another disk."},
		{syscall.EROFS, "Write to another disk."},
		{snapshot.ErrNotSnapshot, "Give a file that fencekv backup has written."},
		{snapshot.ErrNewer, "Use a newer build of fencekv."},
	} {
		if errors.Is(err, known.err) {
			return known.advice
		}
	}
	if hasType[*snapshot.CorruptError](err) || errors.Is(err, backupfile.ErrDamaged) {
		return "Use another copy of the backup."
	}
	if hasType[*client.NoKeysError](err) {
		return "Check the prefix. To see all keys: fencekv list"
	}
	return fmt.Sprintf("See: %s --help", cmp.Or(f.Command, "fencekv"))
}

// networkTrouble says why a node did not answer, and what to do.
func networkTrouble(f *globalFlags, err error) (reason, advice string) {
	if proxied, ok := errors.AsType[*envproxy.Error](err); ok {
		reason, _ = networkTrouble(f, proxied.Err)
		_, advice = tlsTrouble(f, proxied.Err)
		return proxied.Through(reason), strings.TrimSpace(advice + "\n" + proxied.Advice() + ".")
	}
	if reason, advice = tlsTrouble(f, err); advice != "" {
		return reason, advice
	}
	switch {
	case errors.Is(err, context.Canceled):
		return "the command was interrupted", "Run it again."
	case errors.Is(err, platform.ErrRefused):
		return "connection refused", "Start the node, or name another with --addr. For a local cluster: fencekv dev"
	case hasType[*net.DNSError](err):
		return "the host name was not found", "Check the spelling in --addr, " + EnvAddr + " or your context."
	case errors.Is(err, context.DeadlineExceeded):
		return "timed out", "Check the cluster with fencekv doctor, or allow more time with --timeout."
	}
	return err.Error(), "Check that --addr names a fencekv node, then run fencekv doctor."
}

// tlsTrouble is like networkTrouble. It returns empty strings if the trouble is not about TLS.
func tlsTrouble(f *globalFlags, err error) (reason, advice string) {
	if e, ok := errors.AsType[x509.HostnameError](err); ok {
		return "its certificate is not valid for " + e.Host, "Use a name from the certificate in --addr, or give the node a new certificate."
	}
	if e, ok := errors.AsType[x509.CertificateInvalidError](err); ok && e.Reason == x509.Expired {
		return fmt.Sprintf("its certificate is only valid from %s to %s", term.ShownTime(e.Cert.NotBefore), term.ShownTime(e.Cert.NotAfter)),
			"Check your clock. If it is right, renew the certificate: fencekv tls renew DIR"
	}
	if hasType[x509.UnknownAuthorityError](err) {
		return "its certificate is signed by an unknown authority", "Give the certificates of the CA that the nodes use with --cacert."
	}
	if hasType[tls.RecordHeaderError](err) || errors.Is(err, http.ErrSchemeMismatch) {
		return "it does not use TLS", "Use an http:// address, or check the port."
	}
	e, ok := errors.AsType[*net.OpError](err)
	if !ok {
		return "", ""
	}
	own := certs.Files{Cert: f.Tls.Cert, Key: f.Tls.Key}
	if files, failed := own.Load(nil); failed == nil && files.Pair != nil && time.Now().After(files.Pair.Leaf.NotAfter) {
		return err.Error(), fmt.Sprintf("Your certificate %s expired at %s. Get a new one.", own.Cert, term.ShownTime(files.Pair.Leaf.NotAfter))
	}
	if e.Op == "remote error" { // an alert of TLS
		return fmt.Sprintf("it refused the connection (%v)", e.Err), "Give a client certificate that the node trusts with --cert and --key."
	}
	return "", ""
}

func hasType[E error](err error) bool {
	_, ok := errors.AsType[E](err)
	return ok
}
