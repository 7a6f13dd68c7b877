package buckets

import (
	"errors"
	"io/fs"
	"net"
	"net/http"

	"gocloud.dev/gcerrors"
	"google.golang.org/api/googleapi"
)

// occupied reports whether err, of a write that must create, says that there is
// such an object.
func occupied(err error) bool {
	switch gcerrors.Code(err) {
	case gcerrors.AlreadyExists, gcerrors.FailedPrecondition:
		return true
	default:
		return errors.Is(err, fs.ErrExist)
	}
}

// absent reports whether err says that there is no such object. The library's
// NotFound is not enough: it stands also for what Google forbids and for what
// Amazon keeps in an archive (both 403), and for a host whose name Azure's
// software cannot resolve.
func absent(err error) bool {
	if gcerrors.Code(err) != gcerrors.NotFound {
		return false
	}
	var google *googleapi.Error
	var amazon interface{ HTTPStatusCode() int }
	var name *net.DNSError
	switch {
	case errors.As(err, &google):
		return google.Code == http.StatusNotFound
	case errors.As(err, &amazon):
		return amazon.HTTPStatusCode() == http.StatusNotFound
	default:
		return !errors.As(err, &name)
	}
}
