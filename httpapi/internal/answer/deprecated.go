package answer

import (
	"net/http"
	"net/url"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/wire"
)

//lint:file-ignore SA1019 This file serves the deprecated names, for programs of release 0.1.0.

// pointVersion is the version of every enforcement point, because only its latest report is kept.
const pointVersion = 1

// addDeprecatedToReport makes the answer to the report of a point look like that to a put.
func addDeprecatedToReport(header http.Header, body any, c *call.Call, d *fsm.Decision) {
	if d.Op != fsm.KindReport {
		return
	}
	resource, point, _ := c.Point() // the route has checked it
	report := body.(*wire.Changed)
	report.Key, report.Version, report.Created = wire.PointsPrefix+url.PathEscape(resource)+"/"+point, pointVersion, new(d.Created)
	c.AnswerHeaders.Set(header, call.HeaderETag, wire.FormatETag(d.Revision))
	c.AnswerHeaders.SetNumber(header, wire.HeaderVersion, pointVersion)
}
