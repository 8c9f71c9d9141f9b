# Python, with cassandra-driver.
naming: {type: pascal, field: snake, parameter: snake, function: snake, constant: upper_snake, value: upper_snake}

reserved:
  all: [and, as, assert, async, await, break, class, continue, def, del, elif, else, except, finally, for, from, global,
    if, import, in, is, lambda, nonlocal, not, or, pass, raise, return, try, while, with, yield,
    bool, bytes, datetime, dict, float, frozenset, int, list, str, tuple]
  type: [Applied, Changes, Decimal, Duration, "False", IPv4Address, IPv6Address, "None", NotApplied, Queries, "True", UNSET, Unset,
    UUID, ValueError]
  parameter: [self]
  field: [mro]
  constant: [UNSET, UUID]

escape: '\u{}'
comment: [['\', '\\'], ['"', '\"']]

# `read` converts the driver's value `$`, and `write` converts to it.
# Helpers and local variables begin with an underscore, which no generated name does.
types:
  default:
    read: $
    write: $
    has_user_type: "{{ kind == 'user_type' or arguments | selectattr('has_user_type') | list | length > 0 }}"
    hashable: "{{ arguments | rejectattr('hashable') | list | length == 0 }}"
  ascii: &text {code: str}
  text: *text
  bigint: &integer {code: int}
  counter: *integer
  int: *integer
  smallint: *integer
  tinyint: *integer
  varint: *integer
  double: &float {code: float}
  float: *float
  blob: {code: bytes}
  boolean: {code: bool}
  decimal: {code: Decimal}
  uuid: &uuid {code: UUID}
  timeuuid: *uuid
  inet: {code: IPv4Address | IPv6Address, read: _ip_address($), write: str($)}
  date: {code: datetime.date, read: _date($)}
  # Nanoseconds since midnight, because `datetime.time` has only microseconds.
  time: {code: int, read: $.nanosecond_time}
  timestamp: {code: datetime.datetime, read: _timestamp($), write: _whole_milliseconds($)}
  duration: {code: Duration, read: "Duration($.months, $.days, $.nanoseconds)"}
  list: &list
    code: "list[{{ arguments[0].code }}]"
    hashable: "false"
    read: "{% set e = arguments[0].read %}{{ '$' if e == '$' else '[' ~ e | replace('$', '_e') ~ ' for _e in $]' }}"
    write: &elements
      "{% set e = arguments[0].write %}{{ '$' if e == '$' else '[' ~ e | replace('$', '_e') ~ ' for _e in $]' }}"
  vector:
    <<: *list
    unsupported: "{{ 'cassandra-driver cannot read the name of a user type inside a vector' if arguments[0].has_user_type else '' }}"
  # A set of values without a hash is a list, and a map with such keys is a list of pairs.
  set:
    code: "{{ 'frozenset' if arguments[0].hashable else 'list' }}[{{ arguments[0].code }}]"
    read: >-
      {{ 'frozenset' if arguments[0].hashable else 'list' }}(
      {%- if arguments[0].read == '$' %}${% else %}{{ arguments[0].read | replace('$', '_e') }} for _e in ${% endif %})
    write: *elements
  map:
    code: >-
      {% set both = arguments[0].code ~ ', ' ~ arguments[1].code %}
      {{- 'dict[' ~ both ~ ']' if arguments[0].hashable else 'list[tuple[' ~ both ~ ']]' }}
    hashable: "false"
    read: >-
      {% set key, value = arguments[0].read | replace('$', '_k'), arguments[1].read | replace('$', '_v') %}
      {{- '{' ~ key ~ ': ' ~ value if arguments[0].hashable else '[(' ~ key ~ ', ' ~ value ~ ')' }}
      for _k, _v in _pairs($){{ '}' if arguments[0].hashable else ']' }}
    write: >-
      {% set key, value = arguments[0].write | replace('$', '_k'), arguments[1].write | replace('$', '_v') %}
      {%- if arguments[0].hashable and key == '_k' and value == '_v' %}${% else -%}
      _Entries(({{ key }}, {{ value }}) for _k, _v in ${{ '.items()' if arguments[0].hashable else '' }}){% endif %}
  tuple:
    code: "tuple[{{ arguments | map(attribute='code') | join(', ') }}]"
    read: >-
      ({% for e in arguments %}{{ e.read | replace('$', '_element($, ' ~ loop.index0 ~ ')') }},{{ '' if loop.last else ' ' }}{% endfor %})
    write: >-
      {% if arguments | rejectattr('write', 'eq', '$') | list %}(
      {%- for e in arguments %}{{ e.write | replace('$', '$[' ~ loop.index0 ~ ']') }},{{ '' if loop.last else ' ' }}{% endfor -%}
      ){% else %}${% endif %}
  enum: {code: "{{ name }}", read: "{{ name }}($)", write: $.value}
  user_type: &record {code: "{{ name }}", read: "_read_{{ name }}($)", write: "_write_{{ name }}($)"}
  named_tuple: *record
  row: *record
