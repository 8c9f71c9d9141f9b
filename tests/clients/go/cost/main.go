// Prints the CPU time of generated calls and of handwritten prepared ones: HOST PORT
package main

import (
	"context"
	"fmt"
	"os"
	"reflect"
	"slices"
	"syscall"
	"time"

	"generated/shop"

	gocql "github.com/apache/cassandra-gocql-driver/v2"
)

const (
	rounds  = 200
	columns = "buyer, id, seller, product, price"
	get     = "SELECT " + columns + " FROM shop.orders WHERE buyer = ? AND id = ?"
	insert  = "INSERT INTO shop.orders (" + columns + ") VALUES (?, ?, ?, ?, ?)"
	page    = "SELECT " + columns + " FROM shop.orders WHERE buyer = ?"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func microseconds() float64 {
	var usage syscall.Rusage
	must(0, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return float64(usage.Utime.Nano()+usage.Stime.Nano()) / 1000
}

// compare takes short turns in changing order, so that the machine's other work falls on both.
func compare(name string, calls int, both ...func() any) {
	if !reflect.DeepEqual(both[0](), both[1]()) {
		panic(name + " has two results")
	}
	var times [2][]float64
	for turn := range rounds {
		for _, side := range []int{turn % 2, 1 - turn%2} {
			start := microseconds()
			for range calls {
				both[side]()
			}
			times[side] = append(times[side], (microseconds()-start)/float64(calls))
		}
	}
	slices.Sort(times[0])
	slices.Sort(times[1])
	fmt.Println(name, times[0][rounds/2], times[1][rounds/2])
}

func main() {
	cluster := gocql.NewCluster(os.Args[1] + ":" + os.Args[2])
	cluster.Timeout = 3 * time.Minute
	session := must(cluster.CreateSession())
	defer session.Close()
	ctx, q := context.Background(), shop.New(session)
	var id gocql.UUID
	for range 1000 {
		id = gocql.TimeUUID()
		must(0, q.InsertOrders(ctx, shop.InsertOrdersParams{Buyer: "ann", Id: id, Seller: "bob", Product: "honey", Price: 7}))
	}
	compare("get", 20, func() any {
		return must(q.GetOrders(ctx, shop.GetOrdersParams{Buyer: "ann", Id: id}))
	}, func() any {
		var r shop.OrdersRow
		return must(&r, session.Query(get, "ann", id).ScanContext(ctx, &r.Buyer, &r.Id, &r.Seller, &r.Product, &r.Price))
	})
	compare("insert", 20, func() any {
		return must(0, q.InsertOrders(ctx, shop.InsertOrdersParams{Buyer: "bob", Id: id, Seller: "ann", Product: "tea", Price: 1}))
	}, func() any {
		return must(0, session.Query(insert, "bob", id, "ann", "tea", int32(1)).ExecContext(ctx))
	})
	compare("1000-rows", 1, func() any {
		var all []shop.OrdersOfRow
		for row, err := range q.OrdersOf(ctx, "ann") {
			all = append(all, must(row, err))
		}
		return all
	}, func() any {
		var all []shop.OrdersOfRow
		var r shop.OrdersOfRow
		rows := session.Query(page, "ann").IterContext(ctx)
		for rows.Scan(&r.Buyer, &r.Id, &r.Seller, &r.Product, &r.Price) {
			all = append(all, r)
		}
		return must(all, rows.Close())
	})
}
