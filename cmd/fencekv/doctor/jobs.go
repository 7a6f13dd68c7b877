package doctor

import (
	"fmt"
	"maps"
	"slices"

	"github.com/fencekv/fencekv/internal/state/jobs"
)

// checkJobs only warns, because the cluster itself is not at risk. Like the alerts, it doesn't warn of a failed
// run before the job is overdue, because the next attempt may succeed.
func checkJobs(c *Check, f *facts) string {
	s := newestSeries(c, f)
	locksWith := func(problem string) []string {
		has := s.byLabel("job_problem", "lock", "problem", problem)
		return slices.DeleteFunc(slices.Sorted(maps.Keys(has)), func(lock string) bool { return has[lock] == 0 })
	}
	for _, lock := range locksWith(jobs.ProblemInvalid) {
		c.add(Warn, "Run the job once with `fencekv lock --force-run`, which replaces its record. With --once-per, name the last run that was due with --at.",
			"The record of the job %q is damaged, or ahead of the clock.", lock)
		f.needs(changeJob, lock)
	}
	for _, lock := range locksWith(jobs.ProblemOverdue) {
		c.add(Warn, "Run "+f.Advise("fencekv locks ls --jobs")+". To repeat a run of --once-per, name it with --at. If a job is no longer scheduled, delete its record.", "The job %q is overdue.", lock)
		folder := folderOf(lock)
		if !f.allows(listJobs, wholeStore) && folder != wholeStore {
			c.advise("Without the read right on the whole store, run " + f.Advise("fencekv locks ls %s --jobs", folder) + ".")
		}
		f.needs(listJobs, folder)
		f.needs(changeJob, lock)
	}
	for _, lock := range locksWith(jobs.ProblemOverrun) {
		c.add(Warn, "If it hangs, run "+f.Advise("fencekv locks revoke %s", lock)+". Give the job a --max-runtime.", "The job %q has held its lock for too long.", lock)
		f.needs(revokeLock, lock)
	}
	if s["fencekv_jobs"] == nil {
		return "These builds don't report on jobs."
	}
	const fine = "No job is overdue or has held its lock for too long."
	if failed := locksWith(jobs.ProblemFailed); len(failed) > 0 {
		return fmt.Sprintf("%s Jobs whose newest run has failed: %d, such as %q.", fine, len(failed), failed[0])
	}
	return fine
}
