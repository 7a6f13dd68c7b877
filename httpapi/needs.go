package httpapi

import (
	"strings"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/terraform"
)

// needs returns what the caller of an endpoint must be allowed to do. It gets that from the path and the
// query, because the body is not read yet. Needs that are empty, but not nil, take any principal.
type needs func(c *call) ([]fsm.Need, error)

// nothing is for what everybody may see.
func nothing(*call) ([]fsm.Need, error) { return nil, nil }

// authenticated is for endpoints that find out later what they need.
func authenticated(*call) ([]fsm.Need, error) { return []fsm.Need{}, nil }

// onStore is for what concerns the whole store.
func onStore(right fsm.Right) needs {
	return func(*call) ([]fsm.Need, error) { return []fsm.Need{{Right: right}}, nil }
}

// onKey is for the key in the path.
func onKey(right fsm.Right) needs {
	return func(c *call) ([]fsm.Need, error) {
		key, err := c.key()
		return []fsm.Need{{Right: right, Key: key}}, err
	}
}

// onResource is for the resource in the path.
func onResource(right fsm.Right) needs {
	return func(c *call) ([]fsm.Need, error) {
		resource, err := c.resource()
		return []fsm.Need{{Right: right, Key: resource}}, err
	}
}

// onAccessToResource is for whoever manages access, and asks about the resource in the path.
func onAccessToResource(c *call) ([]fsm.Need, error) {
	_, err := c.resource()
	return []fsm.Need{{Right: fsm.RightAccess}}, err
}

// onPoint is for the resource in the path whose last segment is an enforcement point.
func onPoint(right fsm.Right) needs {
	return func(c *call) ([]fsm.Need, error) {
		resource, _, err := c.point()
		return []fsm.Need{{Right: right, Key: resource}}, err
	}
}

// onTerraform is for the Terraform state in the path. The caller needs each of the rights.
func onTerraform(rights ...fsm.Right) needs {
	return func(c *call) (all []fsm.Need, err error) {
		resource, err := terraform.Resource(c.arg)
		for _, right := range rights {
			all = append(all, fsm.Need{Right: right, Key: resource})
		}
		return all, err
	}
}

// onPrefix is for all keys or resources that begin with the parameter prefix.
func onPrefix(right fsm.Right) needs {
	return func(c *call) ([]fsm.Need, error) {
		prefix, err := c.queryPrefix("prefix")
		return []fsm.Need{fsm.PrefixNeed(right, prefix)}, err
	}
}

// onDecisions is for the decisions about the parameter resource and everything under it.
func onDecisions(c *call) ([]fsm.Need, error) {
	resource, err := c.queryPrefix("resource")
	return []fsm.Need{{Right: fsm.RightRead, Key: resource}}, err
}

// onRestore is for a restore. With the parameter access it changes principals, too.
func onRestore(c *call) ([]fsm.Need, error) {
	access, err := c.queryFlag("access")
	return fsm.Needs(&fsm.Restore{Access: access}), err
}

// point returns the resource and the enforcement point in the path.
func (c *call) point() (resource, name string, err error) {
	slash := strings.LastIndexByte(c.arg, '/')
	if slash < 0 {
		return "", "", invalid("path", "must name a resource and a point, as in /v1/points/app/db/postgres")
	}
	return c.arg[:slash], c.arg[slash+1:], nil
}
