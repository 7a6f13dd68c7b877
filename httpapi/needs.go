package httpapi

import (
	"cmp"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/terraform"
)

// needs returns what the caller of an endpoint must be allowed to do. It gets that from the path and the
// query, because the body is not read yet. Needs that are empty, but not nil, take any principal.
type needs func(c *call.Call) ([]fsm.Need, error)

// nothing is for what everybody may see.
func nothing(*call.Call) ([]fsm.Need, error) { return nil, nil }

// authenticated is for endpoints that find out later what they need.
func authenticated(*call.Call) ([]fsm.Need, error) { return []fsm.Need{}, nil }

// onStore is for what concerns the whole store.
func onStore(right fsm.Right) needs {
	return func(*call.Call) ([]fsm.Need, error) { return []fsm.Need{{Right: right}}, nil }
}

// onKey is for the key in the path.
func onKey(right fsm.Right) needs {
	return func(c *call.Call) ([]fsm.Need, error) {
		key, err := c.Key()
		return c.NeedsIn(key, right), err
	}
}

// onResource is for the resource in the path.
func onResource(right fsm.Right) needs {
	return func(c *call.Call) ([]fsm.Need, error) {
		resource, err := c.Resource()
		return c.NeedsIn(resource, right), err
	}
}

// onRollout is for the prefix in the path. Whoever may make an urgent write must also be able to wait for it.
func onRollout(c *call.Call) ([]fsm.Need, error) {
	if c.Query.Has("write") {
		return onResource(fsm.RightRead | fsm.RightRollout)(c)
	}
	return onResource(fsm.RightRead)(c)
}

// onAccessToResource is for whoever manages access, and asks about the resource in the path.
func onAccessToResource(c *call.Call) ([]fsm.Need, error) {
	_, err := c.Resource()
	return []fsm.Need{{Right: fsm.RightAccess | fsm.RightAudit}}, err
}

// onPoint is for the resource in the path whose last segment is an enforcement point.
func onPoint(right fsm.Right) needs {
	return func(c *call.Call) ([]fsm.Need, error) {
		resource, _, err := c.Point()
		return c.NeedsIn(resource, right), err
	}
}

// onTerraform is for the Terraform state in the path. The caller needs each of the rights.
func onTerraform(rights ...fsm.Right) needs {
	return func(c *call.Call) ([]fsm.Need, error) {
		resource, err := terraform.Resource(c.Arg)
		return c.NeedsIn(resource, rights...), err
	}
}

// onPrefix is for all keys or resources that begin with the parameter prefix.
func onPrefix(right fsm.Right) needs {
	return func(c *call.Call) ([]fsm.Need, error) {
		prefix, err := c.QueryPrefix("prefix")
		return []fsm.Need{fsm.PrefixNeed(right, prefix)}, err
	}
}

// onLayers is like onPrefix, for each line of the parameter.
func onLayers(right fsm.Right) needs {
	return func(c *call.Call) (all []fsm.Need, _ error) {
		layers, err := c.QueryLayers()
		for _, prefix := range layers {
			all = append(all, fsm.PrefixNeed(right, prefix))
		}
		return all, err
	}
}

// onEachLayer is for the trees in the repeated parameter layer.
func onEachLayer(right fsm.Right) needs {
	return func(c *call.Call) (all []fsm.Need, _ error) {
		layers, err := c.QueryTrees("layer")
		for _, prefix := range layers {
			all = append(all, fsm.PrefixNeed(right, prefix))
		}
		return all, err
	}
}

// onDecisions is for the decisions about the parameter resource and everything under it.
func onDecisions(c *call.Call) ([]fsm.Need, error) {
	resource, err := c.QueryPrefix("resource")
	return []fsm.Need{{Right: fsm.RightRead, Key: resource}}, err
}

// onRestore is for a restore. With the parameter access it changes principals, too.
func onRestore(c *call.Call) ([]fsm.Need, error) {
	access, err := c.QueryFlag("access")
	return fsm.Needs(&fsm.Restore{Access: access}), err
}

// onRollback is for the prefix in the path. As for a transaction, a dry run only needs to read.
func onRollback(c *call.Call) ([]fsm.Need, error) {
	prefix, prefixErr := c.Resource()
	dryRun, flagErr := c.QueryFlag("dry-run")
	if dryRun {
		return c.NeedsIn(prefix, fsm.RightRead), prefixErr
	}
	return c.NeedsIn(prefix, fsm.RightRead, fsm.RightWrite), cmp.Or(prefixErr, flagErr)
}
