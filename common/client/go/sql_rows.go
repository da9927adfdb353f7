package leasekeeper

import (
	"cmp"
	"database/sql/driver"
	"io"
	"reflect"

	"leasekeeper/internal/rotation"
)

// lockRows passes on the results of GET_LOCK, and records a refusal if none of them is a success.
type lockRows struct {
	driver.Rows
	locks     *rotation.Locks
	isDecided bool // A success, an error or the end has been read.
}

func (r *lockRows) Next(row []driver.Value) error {
	err := r.Rows.Next(row)
	if r.isDecided {
		return err
	}
	if err == io.EOF {
		r.locks.NoteRefusal()
	}
	r.isDecided = err != nil || !isLockRefusal(row[0])
	return err
}

func isLockRefusal(value driver.Value) bool {
	if text, ok := value.([]byte); ok {
		return string(text) == "0"
	}
	return value == nil || value == int64(0)
}

// Close reads the rows that the driver would discard, because QueryRow never reads to the end.
func (r *lockRows) Close() error {
	var err error
	for row := make([]driver.Value, 1); !r.isDecided; {
		err = r.Next(row)
	}
	if err == io.EOF {
		err = nil
	}
	return cmp.Or(err, r.Rows.Close())
}

// The remaining methods are optional for a driver. They have the same defaults as database/sql.

func (r *lockRows) ColumnTypeScanType(index int) reflect.Type {
	if rows, ok := r.Rows.(driver.RowsColumnTypeScanType); ok {
		return rows.ColumnTypeScanType(index)
	}
	return reflect.TypeFor[any]()
}

func (r *lockRows) ColumnTypeDatabaseTypeName(index int) string {
	if rows, ok := r.Rows.(driver.RowsColumnTypeDatabaseTypeName); ok {
		return rows.ColumnTypeDatabaseTypeName(index)
	}
	return ""
}

func (r *lockRows) ColumnTypeNullable(index int) (nullable, ok bool) {
	if rows, ok := r.Rows.(driver.RowsColumnTypeNullable); ok {
		return rows.ColumnTypeNullable(index)
	}
	return false, false
}
