# TypeScript with cassandra-driver. Node.js runs the code as it is, since it has only erasable syntax.
naming: {type: pascal, field: camel, parameter: camel, function: camel, constant: upper_snake, value: camel}

# Names are only types and properties, so keywords do no harm. Every object inherits the reserved fields.
reserved:
  type: [Array, AsyncGenerator, Buffer, Changes, Client, Date, Error, Fields, Map, Number, Object, Outcome, Promise, Queries,
    QueryOptions, RangeError, Record, TypeError]
  field: [constructor, hasOwnProperty, isPrototypeOf, propertyIsEnumerable, toLocaleString, toString, valueOf]
  function: [constructor, then]

escape: '\u{}'
comment: [['*/', '*\/']]

# `read` converts the driver's value `$`, and `write` converts to it.
types:
  default:
    read: $
    write: $
  ascii: {code: string, write: validAscii($)}
  text: {code: string}
  tinyint: &integer {code: number, write: validInteger($)}
  smallint: *integer
  int: *integer
  float: &float {code: number}
  double: *float
  bigint: &bigint {code: bigint, write: validBigint($)}
  counter: *bigint
  varint: {code: bigint}
  blob: {code: Buffer}
  boolean: {code: boolean}
  decimal: {code: types.BigDecimal}
  uuid: {code: types.Uuid}
  timeuuid: {code: types.TimeUuid}
  inet: {code: types.InetAddress}
  date: {code: types.LocalDate}
  time: {code: types.LocalTime}
  timestamp: {code: Date, read: validDate($)}
  duration: {code: types.Duration}
  list: &list
    code: "{{ arguments[0].code }}[]"
    read: >-
      {% set e = arguments[0].read | replace('$', 'e') %}${{ '' if e == 'e' else '.map((e: any) => ' ~ e ~ ')' }}
    write: >-
      {% set e = arguments[0].write | replace('$', 'e') %}toList(${{ '' if e == 'e' else '.map((e) => ' ~ e ~ ')' }})
  set: *list
  vector:
    code: "{{ arguments[0].code }}[]"
    read: >-
      {% set e = arguments[0].read | replace('$', 'e') %}$.elements{{ '' if e == 'e' else '.map((e: any) => ' ~ e ~ ')' }}
    write: >-
      {% set e = arguments[0].write | replace('$', 'e') %}new types.Vector(${{ '' if e == 'e' else '.map((e) => ' ~ e ~ ')' }})
  map:
    code: "Map<{{ arguments[0].code }}, {{ arguments[1].code }}>"
    read: >-
      {% set k, v = arguments[0].read | replace('$', 'k'), arguments[1].read | replace('$', 'v') %}
      {{- '$' if k == 'k' and v == 'v' else 'mapEntries($, (k: any, v: any) => [' ~ k ~ ', ' ~ v ~ '])' }}
    write: >-
      {% set k, v = arguments[0].write | replace('$', 'k'), arguments[1].write | replace('$', 'v') %}
      {{- '$' if k == 'k' and v == 'v' else 'mapEntries($, (k, v) => [' ~ k ~ ', ' ~ v ~ '])' }}
  tuple:
    code: "[{{ arguments | map(attribute='code') | join(', ') }}]"
    read: >-
      [{% for e in arguments %}{{ e.read | replace('$', 'element($, ' ~ loop.index0 ~ ')') }}{{ '' if loop.last else ', ' }}{% endfor %}]
      as {{ code }}
    write: >-
      new types.Tuple({% for e in arguments %}{{ e.write | replace('$', '$[' ~ loop.index0 ~ ']') }}{{ '' if loop.last else ', ' }}{% endfor %})
  enum: {code: "{{ name }}", read: "read{{ name }}($)"}
  user_type: &record {code: "{{ name }}", read: "read{{ name }}($)", write: "write{{ name }}($)"}
  named_tuple: {code: "{{ name }}", read: "read{{ name }}($.elements)", write: "write{{ name }}($)"}
  row: *record
