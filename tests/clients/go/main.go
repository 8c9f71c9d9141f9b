// Uses the generated code against a cluster: HOST PORT messina|cassandra
package main

import (
	"context"
	"fmt"
	"iter"
	"math"
	"math/big"
	"net/netip"
	"os"
	"reflect"
	"strings"
	"sync/atomic"
	"time"

	"generated/corners"
	"generated/names"
	"generated/shop"
	"generated/types"

	gocql "github.com/apache/cassandra-gocql-driver/v2"
	"gopkg.in/inf.v0"
)

var ctx = context.Background()

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func expect[T any](found, expected T) {
	if !reflect.DeepEqual(found, expected) {
		panic(fmt.Sprintf("found\n%+v\nin place of\n%+v", found, expected))
	}
}

func expectError(err error, text string) {
	if err == nil || !strings.Contains(err.Error(), text) {
		panic(fmt.Sprintf("found the error %v in place of %q", err, text))
	}
}

func collect[T any](rows iter.Seq2[T, error]) (all []T) {
	for row, err := range rows {
		all = append(all, must(row, err))
	}
	return all
}

func natives(q *types.Queries) {
	varint, _ := new(big.Int).SetString("-123456789012345678901234567890", 10)
	decimal, _ := new(inf.Dec).SetString("-12345678901234567890.12345678900")
	row := types.NativesRow{
		Id: 1, AnAscii: "plain", ABigint: math.MaxInt64, ABlob: []byte{0, 255}, ABoolean: true,
		ADate: types.Date{Year: 1969, Month: 7, Day: 20}, ADecimal: decimal, ADouble: 0.1,
		ADuration: gocql.Duration{Months: 14, Days: 3, Nanoseconds: 1}, AFloat: 1.5,
		AnInet: netip.MustParseAddr("2001:db8::1"), ASmallint: -32768, AText: "Grüße 🍋", ATime: 24*time.Hour - 1,
		ATimestamp: time.Date(2027, 1, 2, 3, 4, 5, 678e6, time.UTC),
		ATimeuuid:  must(gocql.ParseUUID("5b6962dd-3f90-11ef-8000-000000000001")), ATinyint: -128,
		AUuid: must(gocql.ParseUUID("123e4567-e89b-42d3-a456-426614174000")), AVarint: varint,
	}
	expect(must(q.GetNatives(ctx, 1)), &row)
	expect(must(q.GetNatives(ctx, 4)), nil)
	_, err := q.GetNatives(ctx, 3)
	expectError(err, "an_ascii: it is null")
	row.AVarint = nil
	expectError(q.InsertNatives(ctx, types.InsertNativesParams(row)), "a_varint: it is null")
	row.ADate.Day = 32
	expectError(q.InsertNatives(ctx, types.InsertNativesParams(row)), "1969-7-32 is not a CQL date")
}

func emptyNumber(session *gocql.Session) {
	check(session.Query("INSERT INTO types.options (id, number) VALUES (8, blobAsVarint(0x))").Exec())
	_, err := types.New(session).GetOptions(ctx, 8)
	expectError(err, "number: it has 0 bytes")
}

func composites(q *types.Queries) {
	expect(must(q.GetComposites(ctx, 1)), &types.CompositesRow{
		Id: 1, AList: []int32{2, 1, 2}, ASet: []string{"a", "b"},
		AMap: map[types.Date]int64{{Year: 2027, Month: 1, Day: 2}: 1<<53 + 1},
		ByPoint: []types.Entry[types.Point, []types.Stage]{
			{Key: types.Point{X: 1}, Value: []types.Stage{types.StageOpen, types.StagePaid}},
			{Key: types.Point{X: 1, Y: new(int32(2))}, Value: []types.Stage{}},
		},
		Nested: [][]int32{{1, 2}, {}}, ATuple: types.Tuple3[int32, string, []int32]{V0: 7, V2: []int32{}},
		Floats: []float32{0.5, -2}, Texts: []string{"", "two"}, Stage: "paid in full",
		Items:  []types.Item{{Name: "tea", Size: new(types.SizeLarge), Tags: []string{"green"}, Since: &time.Time{}}},
		Home:   types.Address{Street: "Via Roma", Place: &types.Point{X: 3, Y: new(int32(4))}, Gift: &types.Item{Name: "jam", Tags: []string{}}},
		Office: &types.Address{Street: "Corso Cavour"},
	})
	// As is usual in Go, an enum can hold a value that the code does not know.
	expect(must(q.GetComposites(ctx, 3)).Stage, "lost")
}

func copies(q *types.Queries) {
	for _, id := range []int32{1, 2} {
		n := types.InsertNativesParams(*must(q.GetNatives(ctx, id)))
		n.Id += 10
		check(q.InsertNatives(ctx, n))
		c := must(q.GetComposites(ctx, id))
		check(q.InsertComposites(ctx, types.InsertCompositesParams{
			Id: id + 10, AList: types.Set(c.AList), ASet: types.Set(c.ASet), AMap: types.Set(c.AMap),
			ByPoint: types.Set(c.ByPoint), Nested: c.Nested, ATuple: c.ATuple, Floats: c.Floats, Texts: c.Texts,
			Stage: c.Stage, Items: types.Set(c.Items), Home: c.Home, Office: types.Set(c.Office),
		}))
		o := must(q.GetOptions(ctx, id))
		check(q.InsertOptions(ctx, types.InsertOptionsParams{
			Id: id + 10, Note: types.Set(o.Note), Data: types.Set(o.Data), Number: types.Set(o.Number),
			Numbers: types.Set(o.Numbers), Place: types.Set(o.Place), Stage: types.Set(o.Stage),
		}))
	}
}

func nullAndUnset(q *types.Queries) {
	check(q.InsertOptions(ctx, types.InsertOptionsParams{
		Id: 5, Note: types.Set(new("kept")), Numbers: types.Set([]int32{}), Place: types.Set(&types.Point{X: 1}),
	}))
	check(q.InsertOptions(ctx, types.InsertOptionsParams{Id: 5}))
	expect(must(q.GetOptions(ctx, 5)).Place, &types.Point{X: 1})
	check(q.InsertOptions(ctx, types.InsertOptionsParams{Id: 5, Place: types.Set[*types.Point](nil)}))
	expect(must(q.GetOptions(ctx, 5)), &types.OptionsRow{Id: 5, Note: new("kept"), Numbers: []int32{}})
	check(q.DeleteOptions(ctx, 5))
	expect(must(q.GetOptions(ctx, 5)), nil)
}

func conditions(q *types.Queries) {
	expect(must(q.Claim(ctx, types.ClaimParams{Id: 6, Note: "first"})).Applied, true)
	second := must(q.Claim(ctx, types.ClaimParams{Id: 6, Note: "second"}))
	expect([]any{second.Applied, second.Row.Note}, []any{false, new("first")})
	here := types.Point{X: 1}
	check(q.InsertOptions(ctx, types.InsertOptionsParams{Id: 7, Place: types.Set(&here)}))
	expect(must(q.Relocate(ctx, types.RelocateParams{Id: 7, Old: types.Point{X: 2}})).Row.Place, &here)
	expect(must(q.Relocate(ctx, types.RelocateParams{Id: 7, Old: here})).Applied, true)
	expect(must(q.GetOptions(ctx, 7)).Place, nil)
	step := types.AdvanceParams{Stream: 2, Number: 1, Old: types.StagePaid, New: types.StageOpen}
	expect(must(q.Advance(ctx, step)), types.Outcome[types.AdvanceRow]{})
	check(q.InsertEvents(ctx, types.InsertEventsParams{Stream: 2, Number: 1, Stage: types.StageOpen}))
	expect(must(q.Advance(ctx, step)).Row.Stage, new(types.StageOpen))
}

type requests struct{ atomic.Int32 }

func (r *requests) ObserveQuery(context.Context, gocql.ObservedQuery) { r.Add(1) }

func pagesAndIdempotence(session *gocql.Session) {
	var sent requests
	var idempotent []bool
	q := types.New(session, func(query *gocql.Query) {
		idempotent = append(idempotent, query.PageSize(3).Prefetch(0).Observer(&sent).IsIdempotent())
	})
	for number := range int32(7) {
		check(q.InsertEvents(ctx, types.InsertEventsParams{Stream: 1, Number: number, Stage: types.StageOpen}))
	}
	sent.Store(0)
	var seen [][2]int32
	for event, err := range q.EventsOf(ctx, 1) {
		seen = append(seen, [2]int32{*must(event, err).Number, sent.Load()})
	}
	expect(seen, [][2]int32{{0, 1}, {1, 1}, {2, 1}, {3, 2}, {4, 2}, {5, 2}, {6, 3}})
	idempotent = nil
	expect(must(q.CountEvents(ctx, 1)).Total, 7)
	check(q.Visit(ctx, types.VisitParams{Page: "home", Views: 2}))
	expect(idempotent, []bool{true, false})
	expect(must(q.GetVisits(ctx, "home")).Views, new(int64(2)))
}

func hostileNames(q *names.Queries) {
	object := &names.Object{Class: "c", AB: new(int32(1)), Größe: &names.Map{Type: 2}}
	check(q.InsertClass(ctx, names.InsertClassParams{
		Type: "t", Func: 1, Self: names.StringSelf, Größe: names.Set(new(names.ErrorNew)), X名前: names.Set(new("n")),
		Values: names.Set(object), Get: names.Set(new(int32(5))),
	}))
	expect(must(q.Wait(ctx, names.WaitParams{More: "t", Bound: 1, Import: 5})).Applied, true)
	expect(must(q.GetClass(ctx, names.GetClassParams{Type: "t", Func: 1})), &names.ClassRow{
		Type: "t", Func: 1, Self: names.StringSelf, ItSX: new("\"*/ \\u000a ${y} `z` \\"), Größe: new(names.ErrorNew),
		X名前: new("n"), Values: object, Get: new(int32(5)),
	})
	expect(collect(q.New(ctx, "t")), []names.NewRow{{Return: 1, Self: "two\nlines\x1b\u2028"}})
}

func transactionsAndFeed(q *shop.Queries) {
	page := shop.Changes[shop.OrdersChange]{Position: must(q.GetOrdersPosition(ctx)).Position}
	check(q.InsertAccounts(ctx, shop.InsertAccountsParams{Name: "ann", Balance: 10}))
	check(q.InsertAccounts(ctx, shop.InsertAccountsParams{Name: "bob", Balance: 0}))
	order := shop.PurchaseParams{Id: gocql.TimeUUID(), Buyer: "ann", Seller: "bob", Product: "honey", Price: 7}
	type outcome = shop.Outcome[shop.PurchaseRow]
	expect(must(q.Purchase(ctx, order)), outcome{Applied: true, Row: shop.PurchaseRow{PayerBalance: new(int32(10))}})
	expect(must(q.Purchase(ctx, order)), outcome{Row: shop.PurchaseRow{PayerBalance: new(int32(3)), EarlierPrice: new(int32(7))}})
	expect(must(q.CloseAccount(ctx, "bob")).Applied, false)
	expect(collect(q.Balances(ctx, []string{"bob"}))[0].Balance, 7)
	expect(collect(q.OrdersOf(ctx, "ann"))[0].Id, order.Id)

	for len(page.Changes) == 0 {
		page = must(q.GetOrdersChanges(ctx, page.Position))
	}
	var seen []any
	for _, change := range page.Changes {
		seen = append(seen, change.CdcOperation, *change.Product)
	}
	expect(seen, []any{shop.CdcOperationInsert, "honey", shop.CdcOperationPostImage, "honey"})
	idle := must(q.GetOrdersChanges(ctx, page.Position))
	expect([]bool{len(idle.Changes) == 0, len(idle.Position) == 0}, []bool{true, false})
}

func rareTypesAndStatements(q *corners.Queries) {
	keys := corners.KeysRow{
		Id: 1, Lists: [][]float64{{}, {0.5}},
		ByList: []corners.Entry[[]float64, time.Time]{{Key: []float64{}, Value: time.UnixMilli(5).UTC()}},
		Pair:   &corners.Tuple2[corners.Date, netip.Addr]{V0: corners.Date{Year: 2027, Month: 1, Day: 2}, V1: netip.MustParseAddr("192.0.2.1")},
		Mixed:  []corners.Tuple2[int8, []time.Duration]{{V0: -1, V1: []time.Duration{time.Second}}},
	}
	check(q.InsertKeys(ctx, corners.InsertKeysParams{
		Id: 1, Lists: corners.Set(keys.Lists), ByList: corners.Set(keys.ByList), Pair: corners.Set(keys.Pair), Mixed: corners.Set(keys.Mixed),
	}))
	expect(must(q.GetKeys(ctx, 1)), &keys)
	keys.Pair = nil
	check(q.InsertKeys(ctx, corners.InsertKeysParams{Id: 1, Pair: corners.Set(keys.Pair)}))
	expect(must(q.GetKeys(ctx, 1)), &keys)

	start := must(q.GetCardsPosition(ctx)).Position
	check(q.MoveTo(ctx, corners.MoveToParams{Id: 1, Zip: 7}))
	change := must(q.GetCardsChanges(ctx, start)).Changes[0]
	expect([]any{change.Home, change.CdcDeletedElementsLabels}, []any{&corners.AddressDelta{Zip: new(int32(7))}, []string{"old"}})
	expect([]bool{must(q.ClaimCard(ctx, 2)).Applied, must(q.ClaimCard(ctx, 2)).Applied}, []bool{true, false})
	check(q.Edit(ctx, corners.EditParams{Id: 2, Steps: corners.Set([]string{"a"})}))
	expect(must(q.GetCards(ctx, 2)), &corners.CardsRow{Id: 2, Position: new(int32(0)), Steps: []string{"a"}, Labels: []string{}})
}

func main() {
	cluster := gocql.NewCluster(os.Args[1] + ":" + os.Args[2])
	cluster.Timeout, cluster.ConnectTimeout = 3*time.Minute, 3*time.Minute
	session := must(cluster.CreateSession())
	defer session.Close()
	for _, test := range []func(*types.Queries){natives, composites, copies, nullAndUnset, conditions} {
		test(types.New(session))
	}
	emptyNumber(session)
	pagesAndIdempotence(session)
	hostileNames(names.New(session))
	if os.Args[3] == "messina" {
		transactionsAndFeed(shop.New(session))
		rareTypesAndStatements(corners.New(session))
	}
}
