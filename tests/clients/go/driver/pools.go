package main

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"

	_ "github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	_ "github.com/jackc/pgx/v5/stdlib"
	_ "github.com/lib/pq"

	"leasekeeper"
	"leasekeeper/lkpgx"
)

func dsn(settings map[string]string) (driverName, dsn string) {
	credentials := ""
	if user := cmp.Or(settings["url_user"], settings["fixed_user"]); user != "" {
		credentials = user + ":" + cmp.Or(settings["url_password"], settings["fixed_password"]) + "@"
	}
	if settings["server"] == "mysql" {
		return "mysql", fmt.Sprintf("%sunix(%s)/%s", credentials, settings["db_socket"], settings["database"])
	}
	hosts := slices.Repeat([]string{settings["host"] + ":" + settings["port"]}, number(cmp.Or(settings["hosts"], "1")))
	driverName = cmp.Or(settings["sql_driver"], "pgx")
	return driverName, fmt.Sprintf("postgres://%s%s/%s?sslmode=disable", credentials, strings.Join(hosts, ","), settings["database"])
}

type rows interface {
	Next() bool
	Scan(...any) error
	Err() error
}

// firstValue reads all rows, which also closes them, and returns the first column of the first.
func firstValue(result rows, err error) (first string, _ error) {
	if err != nil {
		return "", err
	}
	for isFirst := true; result.Next(); isFirst = false {
		var value any
		if isFirst {
			err = result.Scan(&value)
			if bytes, ok := value.([]byte); ok {
				value = string(bytes)
			}
			first = fmt.Sprint(value)
		}
	}
	return first, cmp.Or(result.Err(), err)
}

type sqlPool struct{ *sql.DB }
type sqlTransaction struct{ *sql.Tx }

func openSQL(client *leasekeeper.Client, settings map[string]string) (pool, error) {
	var db *sql.DB
	var err error
	if driverName, dsn := dsn(settings); settings["fixed_user"] != "" {
		db, err = sql.Open(driverName, dsn)
	} else {
		ctx := leasekeeper.WithLockoutLimit(context.Background(), uint(number(cmp.Or(settings["lockout_limit"], "0"))))
		db, err = client.OpenDB(ctx, settings["secret"], driverName, dsn)
	}
	if err != nil {
		return nil, err
	}
	db.SetMaxOpenConns(number(settings["size"]))
	db.SetMaxIdleConns(number(settings["size"]))
	if settings["reuse"] == "no" {
		db.SetMaxIdleConns(0)
	}
	return sqlPool{db}, nil
}

func openLibPQ(client *leasekeeper.Client, settings map[string]string) (pool, error) {
	settings["sql_driver"] = "postgres"
	return openSQL(client, settings)
}

func (p sqlPool) begin(ctx context.Context) (transaction, error) {
	tx, err := p.BeginTx(ctx, nil)
	return sqlTransaction{tx}, err
}

func (p sqlPool) query(ctx context.Context, statement string) (string, error) {
	return firstValue(p.QueryContext(ctx, statement))
}

func (t sqlTransaction) query(ctx context.Context, statement string) (string, error) {
	return firstValue(t.QueryContext(ctx, statement))
}

func (p sqlPool) close()                              { p.Close() }
func (t sqlTransaction) commit(context.Context) error { return t.Commit() }
func (t sqlTransaction) rollback(context.Context)     { t.Rollback() }

type pgxPool struct {
	*pgxpool.Pool
	closePool func()
}
type pgxTransaction struct{ pgx.Tx }

func openPgx(client *leasekeeper.Client, settings map[string]string) (pool, error) {
	_, url := dsn(settings)
	url += "&pool_max_conns=" + settings["size"]
	if settings["fixed_user"] != "" {
		plain, err := pgxpool.New(context.Background(), url)
		return pgxPool{plain, plain.Close}, err
	}
	managed, err := lkpgx.New(context.Background(), client, settings["secret"], url)
	if err != nil {
		return nil, err
	}
	return pgxPool{managed.Pool, managed.Close}, nil
}

func (p pgxPool) begin(ctx context.Context) (transaction, error) {
	tx, err := p.Begin(ctx)
	return pgxTransaction{tx}, err
}

func (p pgxPool) query(ctx context.Context, statement string) (string, error) {
	return firstValue(p.Query(ctx, statement))
}

func (t pgxTransaction) query(ctx context.Context, statement string) (string, error) {
	return firstValue(t.Query(ctx, statement))
}

func (p pgxPool) close()                                  { p.closePool() }
func (t pgxTransaction) commit(ctx context.Context) error { return t.Commit(ctx) }
func (t pgxTransaction) rollback(ctx context.Context)     { t.Rollback(ctx) }
