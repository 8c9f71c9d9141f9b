# Go 1.23 and later, with the Apache gocql driver 2.
naming: {type: pascal, field: pascal, parameter: camel, function: pascal, constant: pascal, value: pascal}

# The reserved parameters are the keywords, and what the body of a function uses.
reserved:
  type: [Changes, Date, Entry, MaybeUnset, New, NoRow, Outcome, Queries, Set]
  parameter: [break, case, chan, const, continue, default, defer, else, fallthrough, for, func, go, goto, if, import,
    interface, map, package, range, return, select, struct, switch, type, var]

package:
  reserved: [break, case, chan, const, continue, default, defer, else, fallthrough, for, func, go, goto, if, import,
    interface, map, package, range, return, select, struct, switch, type, var]

escape: '\u{}'
# `go vet` would take this for a build constraint.
comment: [['+build', '+ build']]

# `codec` encodes and decodes a value. A `nilable` type needs no pointer to be null, and a `comparable` one can be the key
# of a Go map. `arities` lists the sizes of the tuples in a type.
types:
  default:
    codec: "plain[{{ code }}]()"
    nilable: "false"
    comparable: "{{ arguments | rejectattr('comparable') | list | length == 0 }}"
    arities: "{{ arguments | map(attribute='arities') | join(' ') }}"
  ascii: &text {code: string}
  text: *text
  tinyint: {code: int8}
  smallint: {code: int16}
  int: {code: int32}
  bigint: &bigint {code: int64}
  counter: *bigint
  varint: {code: "*big.Int", nilable: "true", comparable: "false"}
  decimal: {code: "*inf.Dec", nilable: "true", comparable: "false"}
  # As keys, 0 and -0 would be one, and NaN could not be found.
  float: {code: float32, comparable: "false"}
  double: {code: float64, comparable: "false"}
  blob: {code: "[]byte", codec: blob, nilable: "true", comparable: "false"}
  boolean: {code: bool}
  uuid: &uuid {code: gocql.UUID}
  timeuuid: *uuid
  inet: {code: netip.Addr, codec: inet}
  date: {code: Date, codec: date}
  time: {code: time.Duration}
  timestamp: {code: time.Time, codec: timestamp}
  duration: {code: gocql.Duration}
  list: &list
    code: "[]{{ arguments[0].code }}"
    codec: "listOf({{ arguments[0].codec }})"
    nilable: "true"
    comparable: "false"
  set: *list
  vector:
    code: "[]{{ arguments[0].code }}"
    codec: "{{ 'plain[' ~ code ~ ']()' if arguments[0].kind in ['float', 'double'] else 'vectorOf(' ~ arguments[0].codec ~ ')' }}"
    nilable: "true"
    comparable: "false"
  map:
    code: >-
      {% set key, value = arguments[0].code, arguments[1].code %}
      {{- 'map[' ~ key ~ ']' ~ value if arguments[0].comparable else '[]Entry[' ~ key ~ ', ' ~ value ~ ']' }}
    codec: "{{ 'mapOf' if arguments[0].comparable else 'entriesOf' }}({{ arguments[0].codec }}, {{ arguments[1].codec }})"
    nilable: "true"
    comparable: "false"
  tuple:
    code: "Tuple{{ arguments | length }}[{{ arguments | map(attribute='code') | join(', ') }}]"
    codec: "tuple{{ arguments | length }}Of({{ arguments | map(attribute='codec') | join(', ') }})"
    arities: "{{ arguments | length }} {{ arguments | map(attribute='arities') | join(' ') }}"
  enum: {code: "{{ name }}"}
  user_type: &record
    code: "{{ name }}"
    codec: "structOf((*{{ name }}).fields)"
    comparable: &comparable "{{ not fields | selectattr('nullable') | list and not arguments | rejectattr('comparable') | list }}"
  named_tuple:
    code: "{{ name }}"
    codec: "tupleOf((*{{ name }}).fields)"
    comparable: *comparable
  row: *record
