package steering

import "github.com/fencekv/fencekv/httpapi/wire"

// fail returns the step that ends a rollout after a failure.
func (d *decision) fail(failure Failure) Step {
	action := d.chooseEnd(failure)
	if action == Undo {
		d.beginUndo()
	}
	return Step{Action: action, Failure: failure}
}

func (d *decision) chooseEnd(failure Failure) Action {
	isUntested := failure == Untested || failure == Blocked
	switch {
	case d.Activity == Undoing:
		return EndUndo
	case failure == Ended:
		return Yield
	case d.Resumes:
		return Leave
	case isUntested && !d.UndoesUntested:
		return Hold
	}
	return Undo
}

func (d *decision) beginUndo() {
	d.Activity, d.wait, d.clock = Undoing, wait{}, nil
	d.Record.Phase = wire.PhaseRolledBack
	d.Record.Passed = nil // no space was set aside for these, or for successors
	if d.Record.Stages != nil {
		d.Record.Stages.Successors = nil
	}
}

func (d *decision) afterUndoing() Step {
	if d.Status.State == wire.RolloutRefused {
		return d.fail(Refused)
	}
	return Step{Action: EndUndo}
}
