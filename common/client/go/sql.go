package leasekeeper

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"sync/atomic"

	"leasekeeper/internal/agent"
	"leasekeeper/internal/rotation"
)

// OpenDB is like [sql.Open], but the pool logs in with the username and password of a secret, and replaces its connections
// when the secret rotates. Closing the pool stops following the secret.
//
// dsn must not contain credentials. It is a PostgreSQL URL, a list of PostgreSQL's keywords and values, or a DSN of
// go-sql-driver/mysql. For any other configuration, use [Client.Connector].
//
// OpenDB fails if the agent refuses the secret. If the agent is down, the first connection waits for it instead.
// ctx limits only this call.
func (c *Client) OpenDB(ctx context.Context, name, driverName, dsn string) (*sql.DB, error) {
	if err := rotation.CheckDSN(dsn); err != nil {
		return nil, err
	}
	// This is the only way to look up a driver. It does not connect.
	unused, err := sql.Open(driverName, dsn)
	if err != nil {
		return nil, err
	}
	defer unused.Close()
	base := unused.Driver()
	connector, err := c.Connector(ctx, name, func(user, password string) (driver.Connector, error) {
		complete, err := rotation.CompleteDSN(dsn, user, password)
		if err != nil {
			return nil, err
		}
		if opener, ok := base.(driver.DriverContext); ok {
			return opener.OpenConnector(complete)
		}
		return dsnConnector{base, complete}, nil
	})
	if err != nil {
		return nil, err
	}
	return sql.OpenDB(connector), nil
}

type dsnConnector struct {
	driver driver.Driver
	dsn    string
}

func (c dsnConnector) Connect(context.Context) (driver.Conn, error) { return c.driver.Open(c.dsn) }
func (c dsnConnector) Driver() driver.Driver                        { return c.driver }

// Connector is a [driver.Connector] whose connections follow the rotations of a secret. Pass it to one call of [sql.OpenDB].
type Connector struct {
	base    func(user, password string) (driver.Connector, error)
	driver  driver.Driver
	rotator *rotation.Rotator

	isPostgreSQL      bool // The driver is known to be one for PostgreSQL.
	hasSeenPostgreSQL atomic.Bool
}

// Connector is like [Client.OpenDB] for a driver that is configured in code. The function base returns the driver's own
// connector for the given credentials, and does not connect. It is called once with empty credentials to identify the driver,
// and then for each login, possibly from several goroutines at once.
func (c *Client) Connector(ctx context.Context, name string,
	base func(user, password string) (driver.Connector, error)) (*Connector, error) {
	sample, err := base("", "")
	if err != nil {
		return nil, err
	}
	connector := &Connector{base: base, driver: sample.Driver()}
	test := func(ctx context.Context, user, password string) error {
		inner, _, err := connector.login(ctx, user, password)
		if err == nil {
			inner.Close()
		}
		return err
	}
	// These are the drivers of pgx and lib/pq. With any other, the pool assumes that the server can lock accounts.
	kind := fmt.Sprintf("%T", connector.driver)
	connector.isPostgreSQL = kind == "*stdlib.Driver" || kind == "*pq.Driver"
	connector.rotator, err = rotation.Start(ctx, agent.Client(*c), name, connector.isPostgreSQL, test)
	if err != nil {
		return nil, err
	}
	return connector, nil
}

// Connect implements [driver.Connector].
func (c *Connector) Connect(ctx context.Context) (driver.Conn, error) {
	conn := &conn{connector: c}
	if err := conn.open(ctx); err != nil {
		return nil, err
	}
	return conn, nil
}

// Driver returns the underlying driver.
func (c *Connector) Driver() driver.Driver {
	return c.driver
}

// Close stops following the secret. [sql.DB.Close] calls it.
func (c *Connector) Close() error {
	c.rotator.Close()
	return nil
}

// login also returns the argument for Session.Identify.
func (c *Connector) login(ctx context.Context, user, password string) (inner driverConn, identity string, err error) {
	base, err := c.base(user, password)
	if err != nil {
		return nil, "", err
	}
	plain, err := base.Connect(ctx)
	if err != nil {
		return nil, "", err
	}
	inner, ok := plain.(driverConn)
	if ok {
		identity, err = c.identify(ctx, inner)
	} else {
		err = fmt.Errorf("leasekeeper: %T lacks the context methods or ResetSession of database/sql/driver; upgrade the driver", plain)
	}
	if err != nil {
		plain.Close()
		return nil, "", err
	}
	return inner, identity, nil
}

// identify runs the query that each login needs. A driver that wraps another one, as for tracing, may lead to any kind of server.
func (c *Connector) identify(ctx context.Context, inner driverConn) (string, error) {
	queries := []string{rotation.MySQLIdentity, rotation.PostgreSQLIdentity}
	if c.isPostgreSQL || c.hasSeenPostgreSQL.Load() {
		queries = queries[1:]
	}
	for _, query := range queries {
		identity, err := firstValue(ctx, inner, query)
		if err == nil {
			c.hasSeenPostgreSQL.Store(query == rotation.PostgreSQLIdentity)
			return identity, nil
		}
		if rotation.EndsLogin(err) {
			return "", err
		}
	}
	_, err := inner.ExecContext(ctx, "SELECT 1", nil)
	return "", err
}

// Unwrap returns the driver's own connection for the argument that [sql.Conn.Raw] passes to its function.
func Unwrap(ctx context.Context, raw any) (any, error) {
	if conn, ok := raw.(*conn); ok {
		return conn.use(ctx)
	}
	return raw, nil
}

// WithLockoutLimit returns a context for [Client.OpenDB] or [Client.Connector] that states how many failed logins lock the MySQL
// account. If the secret has no lease, the pool stops one short of that limit and waits for a new version. By default, the pool
// never stops retrying.
func WithLockoutLimit(ctx context.Context, limit uint) context.Context {
	return context.WithValue(ctx, rotation.LockoutLimitKey{}, limit)
}
