package steering

// assessSurvivors gives the status to the clock of the stage, if there is one. Its goal is that each service has a
// process that could outlast the bake.
func (d *decision) assessSurvivors() finding {
	c := d.clock
	if c == nil {
		return reached
	}
	c.noteSurvivors(Survivors(d.Status))
	c.noteProgress(d.Status, d.canaries)
	d.notePassed()
	if d.unsaved && !c.hasCandidates() { // the nodes need that only once a service has no process left
		return mustSave
	}
	d.noteStops()
	return reachedIf(c.hasCandidates())
}

// notePassed puts the services that have outlasted the bake into the record.
func (d *decision) notePassed() {
	for _, service := range d.clock.listed {
		hasPassed := len(service.Reports) > 0 && !d.clock.outlasted[service.Service].IsZero()
		if hasPassed && d.Record.NotePassed(service) {
			d.unsaved = true
		}
	}
}

// noteStops says once why a stage waits for a service. If a successor stops too, it says so long before the timeout.
func (d *decision) noteStops() {
	c := d.clock
	late := c.findStopped()
	if late == nil {
		return
	}
	if !c.announced {
		c.announced = true
		d.notes = append(d.notes, Note{Stopped, c.describeStop(late)})
	}
	if !c.advised && c.noteSuccessor(*late) {
		c.advised = true
		d.notes = append(d.notes, Note{KeepsStopping, c.describeStop(late)})
	}
}
