// The driver of the conformance suite for the Go libraries; tests/lib/clients/driver.py describes its commands. The argument is "sql"
// or "pgxpool". For the benchmark, open also takes fixed_user and fixed_password, and then creates a pool without the library.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log/slog"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"leasekeeper"
)

type pool interface {
	begin(ctx context.Context) (transaction, error)
	query(ctx context.Context, statement string) (string, error)
	close()
}

type transaction interface {
	query(ctx context.Context, statement string) (string, error)
	commit(ctx context.Context) error
	rollback(ctx context.Context)
}

// namedPool is a pool with its open transactions and its load.
type namedPool struct {
	pool
	client       *leasekeeper.Client
	secret       string
	ctx          context.Context
	abort        context.CancelFunc
	transactions map[string]transaction
	load         *load
}

type load struct {
	workers sync.WaitGroup
	stopped chan struct{}

	mu                sync.Mutex
	commits, failures int
	firstError        string
}

func main() {
	slog.SetLogLoggerLevel(slog.LevelDebug)
	open := map[string]func(*leasekeeper.Client, map[string]string) (pool, error){
		"sql": openSQL, "libpq": openLibPQ, "pgxpool": openPgx,
	}[os.Args[1]]
	pools := map[string]*namedPool{}
	oneLine := strings.NewReplacer("\n", " ", "\t", " ")
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		fields := strings.Split(input.Text(), "\t")
		verb, name, args := fields[0], fields[1], fields[2:]
		var values []string
		var err error
		if verb == "open" {
			pools[name], err = newPool(open, args)
		} else {
			values, err = pools[name].run(verb, args)
		}
		reply := append([]string{"ok"}, values...)
		if err != nil {
			reply = []string{"error", err.Error()}
		}
		for i := range reply {
			reply[i] = oneLine.Replace(reply[i])
		}
		fmt.Println(strings.Join(reply, "\t"))
	}
}

func newPool(open func(*leasekeeper.Client, map[string]string) (pool, error), args []string) (p *namedPool, err error) {
	settings := map[string]string{}
	for _, arg := range args {
		key, value, _ := strings.Cut(arg, "=")
		settings[key] = value
	}
	p = &namedPool{
		client: &leasekeeper.Client{Socket: settings["socket"], Consumer: settings["consumer"], Timeout: time.Minute},
		secret: settings["secret"], transactions: map[string]transaction{},
	}
	p.ctx, p.abort = context.WithCancel(context.Background())
	p.pool, err = open(p.client, settings)
	return p, err
}

func (p *namedPool) run(verb string, args []string) (values []string, err error) {
	var value string
	switch verb {
	case "query":
		value, err = p.query(p.ctx, args[0])
	case "begin":
		tx, err := p.begin(p.ctx)
		if err == nil {
			p.transactions[args[0]] = tx
		}
		return nil, err
	case "run":
		value, err = p.transactions[args[0]].query(p.ctx, args[1])
	case "commit":
		defer delete(p.transactions, args[0])
		return nil, p.transactions[args[0]].commit(p.ctx)
	case "load":
		p.startLoad(number(args[0]), time.Duration(number(args[1]))*time.Millisecond, args[2])
		return nil, nil
	case "stop":
		return p.stopLoad(), nil
	case "get":
		secret, err := p.client.Get(p.ctx, p.secret)
		if err != nil {
			return nil, err
		}
		value = fmt.Sprint(secret.Data["username"])
	case "close":
		for _, tx := range p.transactions {
			tx.rollback(p.ctx)
		}
		p.abort()
		if p.load != nil {
			p.stopLoad()
		}
		p.close()
		return nil, nil
	default:
		err = fmt.Errorf("unknown command %q", verb)
	}
	return []string{value}, err
}

func (p *namedPool) startLoad(workers int, pause time.Duration, statement string) {
	l := &load{stopped: make(chan struct{})}
	p.load = l
	for range workers {
		l.workers.Add(1)
		go func() {
			defer l.workers.Done()
			for {
				l.count(p.runTransaction(statement))
				time.Sleep(pause)
				select {
				case <-l.stopped:
					return
				default:
				}
			}
		}()
	}
}

func (p *namedPool) runTransaction(statement string) error {
	tx, err := p.begin(p.ctx)
	if err != nil {
		return err
	}
	if _, err := tx.query(p.ctx, statement); err != nil {
		tx.rollback(p.ctx)
		return err
	}
	return tx.commit(p.ctx)
}

func (l *load) count(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err == nil {
		l.commits++
	} else if l.failures++; l.failures == 1 {
		l.firstError = err.Error()
	}
}

func (p *namedPool) stopLoad() []string {
	l := p.load
	p.load = nil
	close(l.stopped)
	l.workers.Wait()
	return []string{strconv.Itoa(l.commits), strconv.Itoa(l.failures), l.firstError}
}

func number(text string) int {
	n, err := strconv.Atoi(text)
	if err != nil {
		panic(err)
	}
	return n
}
