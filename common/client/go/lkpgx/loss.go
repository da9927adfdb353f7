package lkpgx

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

// lossTracer fails one checkout after its pool has lost a lock. The hook PrepareConn would disable BeforeAcquire in a copy of the
// configuration, and its error would make AcquireAllIdle close a connection.
type lossTracer struct {
	owner *Pool
}

// failedContext has ended, and Acquire returns its error. That is not context.Canceled, which programs often ignore.
type failedContext struct {
	context.Context
	err error
}

func (c failedContext) Err() error { return c.err }

func (t lossTracer) TraceAcquireStart(ctx context.Context, pool *pgxpool.Pool, _ pgxpool.TraceAcquireStartData) context.Context {
	if pool != t.owner.Pool { // A pool that is made from the owner's Config inherits this tracer.
		return ctx
	}
	err := t.owner.rotator.TakeLoss()
	if err == nil {
		err = t.owner.checkHolders(ctx)
	}
	if err == nil {
		return ctx
	}
	ended, cancel := context.WithCancel(ctx)
	cancel()
	return failedContext{ended, err}
}

// checkHolders asks the server about the retired connections that hold a lock, and returns the error for the checkout.
// It borrows a connection of its own, because a tracer cannot fail a checkout that already has one.
func (p *Pool) checkHolders(ctx context.Context) error {
	holders := p.rotator.DueHolders()
	if len(holders) == 0 {
		return nil
	}
	conn, err := p.Acquire(ctx)
	if err != nil {
		return err
	}
	if c := connectionOf(conn.Conn()); c != nil {
		c.setIdle(true) // The borrowed connection may be the holder that has ended, and no caller sees the error of this query.
		c.session.FindEnded(ctx, holders, queryValue(conn.Conn().PgConn()))
		if conn.Conn().IsClosed() {
			c.session.OnEnd() // pgx finishes closing it in the background, which would be too late for this checkout.
		}
	}
	conn.Release()
	return p.rotator.TakeLoss()
}

func (lossTracer) TraceAcquireEnd(context.Context, *pgxpool.Pool, pgxpool.TraceAcquireEndData) {}

func (lossTracer) TraceQueryStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryStartData) context.Context {
	return ctx
}

func (lossTracer) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}
