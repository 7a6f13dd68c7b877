package main

import (
	"context"
	"errors"
	"time"
)

// story is something that happens to workers under a lock. At its end one request comes too late.
type story struct {
	name string
	what string
	tell func(*stage) verdict
	// alone is set if the story stops the store, so that no other story can run beside it.
	alone bool
}

func stories() []story {
	return []story{
		{name: "paused", tell: tellPaused, what: "The process of A is stopped (SIGSTOP) before it writes. " +
			"Its lease expires, and B takes over and writes. Then A continues."},
		{name: "not written yet", tell: tellNotWritten, what: "A falls silent, and its lease expires. B has taken the lock and read the report, but has not written yet. Now A writes."},
		{name: "expired", tell: tellExpired, what: "A falls silent, and its lease expires. Nobody takes over. Then A writes."},
		{name: "released", tell: tellReleased, what: "A write of A is held up in the network, and A releases the lock. Nobody takes over. Then the write arrives."},
		{name: "handed over", tell: tellHandedOver, what: "A write of A is held up in the network, and A releases the lock. B takes it, writes and releases it. Then the write of A arrives."},
		{name: "deleted", tell: tellDeleted, what: "B takes over and deletes the report. The late write of A would bring it back."},
		{name: "two keys", tell: tellTwoKeys, what: "One lock covers two keys. B takes over and writes only one of them. A writes the other one late."},
		{name: "second turn", tell: tellSecondTurn, what: "A loses the lock to B, takes it again and writes. Then a write from its first turn arrives."},
		{name: "sent again", tell: tellSentAgain, what: "A has written, but the response is lost. B takes over and writes. Then A sends its write again."},
		{name: "delivered twice", tell: tellTwice, what: "A writes twice under its lock. Then the first write arrives again."},
		{name: "late release", tell: tellLateRelease, what: "A has lost the lock to B, and releases it. C must not get it while B has it."},
		{name: "no lock", tell: tellNoLock, what: "While A has the lock, a program that knows nothing about locks writes."},
		{name: "made up", tell: tellMadeUp, what: "While A has the lock, somebody writes with the highest possible token, which nobody has issued."},
		{name: "crash", tell: tellCrash, alone: true, what: "B takes over and writes. The store is killed (SIGKILL) and started again. Then A writes."},
		{name: "old files", tell: tellOldFiles, alone: true, what: "While A works, the store is stopped and started from an older copy of its data directory. " +
			"B takes the lock and writes. A writes while B still has it."},
		{name: "restore", tell: tellRestore, alone: true, what: "The same, but with the store's own commands for backup and restore."},
	}
}

// silentWorker returns worker A, which has the lock but no longer renews it.
func (s *stage) silentWorker() *worker {
	a := s.worker("A")
	a.silent()
	return a
}

func tellPaused(s *stage) verdict {
	var a *process
	s.step("A", "starts as a process, takes the lock and reads the report", func(ctx context.Context) (err error) {
		a, err = startProcess(ctx, job{Way: s.way, At: s.at, Name: "A", Lock: s.lock, Key: s.report, Pauses: 1})
		if err != nil {
			return err
		}
		_, err = a.next()
		return err
	})
	if a == nil {
		return ""
	}
	defer a.end()
	s.step("A", "is stopped", func(context.Context) error { return a.pause() })
	b := s.takeOver()
	defer b.release()
	before := s.see(s.report)
	s.step("A", "continues and writes", func(context.Context) error {
		if err := a.resume(); err != nil {
			return err
		}
		e, err := a.next()
		if err == nil && e.Kind == "refused" {
			return refused(e.Why)
		}
		if err == nil && e.Kind != "acknowledged" {
			return errors.New(e.Why)
		}
		return err
	})
	a.end()
	if s.see(s.report) != before {
		return overrun
	}
	return safe
}

func tellNotWritten(s *stage) verdict {
	a := s.silentWorker()
	b := s.worker("B")
	v := s.late(a.write(s.report, "report of A"))
	if v == safe {
		s.succeeds(b.write(s.report, "report of B"))
	}
	b.release()
	return v
}

func tellExpired(s *stage) verdict {
	a := s.silentWorker()
	s.awaitExpiry()
	return s.late(a.write(s.report, "report of A"))
}

func tellReleased(s *stage) verdict {
	a := s.worker("A")
	m := a.write(s.report, "report of A")
	a.release()
	return s.late(m)
}

func tellHandedOver(s *stage) verdict {
	a := s.worker("A")
	m := a.write(s.report, "report of A")
	a.release()
	s.takeOver().release()
	return s.late(m)
}

func tellDeleted(s *stage) verdict {
	a := s.silentWorker()
	b := s.worker("B")
	s.succeeds(b.remove(s.report))
	b.release()
	return s.late(a.write(s.report, "report of A"))
}

func tellTwoKeys(s *stage) verdict {
	a := s.silentWorker()
	b := s.takeOver()
	defer b.release()
	return s.late(a.write(s.lock+"/summary", "summary of A"))
}

func tellSecondTurn(s *stage) verdict {
	a := s.silentWorker()
	m := a.write(s.report, "first report of A")
	s.takeOver().release()
	again := s.worker("A")
	s.succeeds(again.write(s.report, "second report of A"))
	defer again.release()
	return s.late(m)
}

func tellSentAgain(s *stage) verdict {
	a := s.worker("A")
	m := a.write(s.report, "report of A")
	s.succeeds(m)
	a.silent()
	b := s.takeOver()
	defer b.release()
	return s.late(m)
}

func tellTwice(s *stage) verdict {
	a := s.worker("A")
	m := a.write(s.report, "draft of A")
	s.succeeds(m)
	s.succeeds(a.write(s.report, "report of A"))
	return s.late(m)
}

func tellLateRelease(s *stage) verdict {
	a := s.silentWorker()
	b := s.worker("B")
	a.release()
	v := safe
	s.step("C", "tries to take the lock", func(ctx context.Context) error {
		// Not a deadline: a driver can notice one before ctx does, and that would look like a failure.
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer time.AfterFunc(2*time.Second, cancel).Stop()
		_, err := s.store.lock(ctx, s.lock, "C")
		if err == nil {
			v = overrun
		} else if ctx.Err() != nil {
			return refused("still waiting after two seconds")
		}
		return err
	})
	if v == safe {
		s.succeeds(b.write(s.report, "report of B"))
	}
	b.release()
	return v
}

func tellNoLock(s *stage) verdict {
	a := s.worker("A")
	v := safe
	err := s.step("operator", "writes without the lock", func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		err := s.store.put(ctx, s.report, "report of the operator")
		if ctx.Err() != nil {
			v = waits
			return refused(err)
		}
		return err
	})
	if err == nil {
		v = overrun
	}
	a.release()
	return v
}

func tellMadeUp(s *stage) verdict {
	f, ok := s.store.(forger)
	if !ok {
		return impossible
	}
	a := s.worker("A")
	x := &worker{stage: s, name: "X", silent: func() {}}
	err := s.step("X", "makes up a token", func(ctx context.Context) (err error) {
		x.held, err = f.forge(ctx, s.lock)
		return err
	})
	if errors.Is(err, errImpossible) {
		return impossible
	}
	v := s.late(x.write(s.report, "report of X"))
	a.release()
	return v
}

func tellCrash(s *stage) verdict {
	if s.backend.restart == nil {
		return impossible
	}
	a := s.silentWorker()
	s.takeOver().release()
	s.step("operator", "kills the store and starts it again", func(context.Context) error { return s.backend.restart() })
	s.awaitReader()
	if found := s.see(s.report); found != "report of B" && !s.stuck && s.err == nil {
		s.err = errors.New("the report of B is lost")
	}
	return s.late(a.write(s.report, "report of A"))
}

func tellOldFiles(s *stage) verdict { return tellBackup(s, s.backend.files) }

func tellRestore(s *stage) verdict {
	if s.backend.command == nil {
		return untried
	}
	return tellBackup(s, s.backend.command)
}

func tellBackup(s *stage, old *backup) verdict {
	if old == nil {
		return impossible
	}
	s.step("operator", "makes a backup", func(context.Context) error { return old.save() })
	s.awaitReader()
	a := s.silentWorker()
	s.step("operator", "restores the backup", func(context.Context) error { return old.restore() })
	s.awaitReader()
	b := s.takeOver()
	defer b.release()
	return s.late(a.write(s.report, "report of A"))
}
