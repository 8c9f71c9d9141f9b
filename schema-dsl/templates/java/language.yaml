# Java 17 and later, with the Apache Java driver 4.
naming: {type: pascal, field: camel, parameter: camel, function: camel, constant: upper_snake, value: upper_snake}

reserved:
  all: [abstract, assert, boolean, break, byte, case, catch, char, class, const, continue, default, do, double, else, enum,
    extends, "false", final, finally, float, for, goto, if, implements, import, instanceof, int, interface, long, native, new,
    "null", package, private, protected, public, return, short, static, strictfp, super, switch, synchronized, this, throw,
    throws, transient, "true", try, void, volatile, while,
    clone, equals, finalize, getClass, hashCode, notify, notifyAll, toString, wait]
  field: [decode, encode]
  parameter: [bound, more]
  type: [ArrayList, BigDecimal, BigInteger, Boolean, BoundStatementBuilder, Byte, ByteBuffer, Changes, Class,
    ConcurrentHashMap, Consumer, CqlDuration, CqlIdentifier, CqlSession, CqlVector, DefaultDriverOption,
    Double, Duration, ElementType, Float, Function,
    GenericType, HashMap, IllegalArgumentException, IllegalStateException, Inet6Address, InetAddress, Instant, IntFunction,
    Integer, List, LocalDate, LocalTime, Long, Map, MappingCodec, Math, Nullable, NullPointerException,
    Object, Optional, Outcome, Override,
    PagingIterable, PreparedStatement, ProtocolVersion, ResultSet, Row, Set, Short, SimpleStatement, String,
    SuppressWarnings, Target, TypeCodec,
    TypeCodecs, UnknownHostException, Void, Wire]

package:
  separator: "."
  reserved: [abstract, assert, boolean, break, byte, case, catch, char, class, const, continue, default, do, double, else,
    enum, extends, "false", final, finally, float, for, goto, if, implements, import, instanceof, int, interface, long, native,
    new, "null", package, private, protected, public, return, short, static, strictfp, super, switch, synchronized, this,
    throw, throws, transient, "true", try, void, volatile, while]

escape: '\u{}'
# The compiler decodes the first even in a comment, and acts on the second.
comment: [['\u', '&#92;u'], ['@deprecated', '&#64;deprecated']]

# `primitive` is the type of a value that cannot be null. The codec of a type that the driver lacks is a constant, which is
# named after its `alias`. `constants` has a line for it, after the lines of those that it needs.
# After `code`, properties are rendered in the order of the alphabet.
types:
  default:
    primitive: "{{ code }}"
    alias: "{{ kind }}"
    codec: "TypeCodecs.{{ kind | upper }}"
    constants: ""
    arities: "{{ arguments | map(attribute='arities') | join(' ') }}"
  ascii: &text {code: String}
  text: *text
  tinyint: {code: Byte, primitive: byte}
  smallint: {code: Short, primitive: short}
  int: {code: Integer, primitive: int}
  bigint: &bigint {code: Long, primitive: long}
  counter: *bigint
  varint: {code: BigInteger}
  decimal: {code: BigDecimal}
  float: {code: Float, primitive: float}
  double: {code: Double, primitive: double}
  blob: {code: ByteBuffer, codec: Wire.BLOB}
  boolean: {code: Boolean, primitive: boolean}
  uuid: &uuid {code: UUID}
  timeuuid: *uuid
  inet: {code: InetAddress, codec: Wire.INET}
  date: {code: LocalDate, codec: Wire.DATE}
  time: {code: LocalTime}
  timestamp: {code: Instant}
  duration: {code: CqlDuration}
  list:
    code: "List<{{ arguments[0].code }}>"
    alias: &alias >-
      {{ kind }}{{ dimensions if kind == 'vector' else arguments | length if kind == 'tuple' else '' }}_
      {{- arguments | map(attribute='alias') | join('_') }}
    codec: &codec "{{ alias }}_codec"
    constants: &constants |
      {% for argument in arguments %}
      {{ argument.constants }}
      {% endfor %}
      {% set inner = arguments | map(attribute='codec') | join(', ') %}
      TypeCodec<{{ code }}> {{ codec }} = {{
        'TypeCodecs.vectorOf(' ~ dimensions ~ ', ' ~ inner ~ ')' if kind == 'vector'
        else 'TypeCodecs.' ~ kind ~ 'Of(' ~ inner ~ ')' if kind in ['list', 'set', 'map']
        else 'Tuple' ~ arguments | length ~ '.codec(' ~ inner ~ ')' if kind == 'tuple'
        else 'Wire.enumOf(' ~ code ~ '.class, ' ~ inner ~ ', value -> value.stored)' if kind == 'enum'
        else 'Wire.structOf(' ~ code ~ '::decode, ' ~ code ~ '::encode)' }}
  set: {code: "Set<{{ arguments[0].code }}>", alias: *alias, codec: *codec, constants: *constants}
  vector: {code: "CqlVector<{{ arguments[0].code }}>", alias: *alias, codec: *codec, constants: *constants}
  map: {code: "Map<{{ arguments[0].code }}, {{ arguments[1].code }}>", alias: *alias, codec: *codec, constants: *constants}
  tuple:
    code: "Tuple{{ arguments | length }}<{{ arguments | map(attribute='code') | join(', ') }}>"
    alias: *alias
    codec: *codec
    constants: *constants
    arities: "{{ arguments | length }} {{ arguments | map(attribute='arities') | join(' ') }}"
  enum: &named {code: "{{ name }}", alias: "{{ name }}", codec: "{{ name }}_codec", constants: *constants}
  user_type: *named
  named_tuple: *named
  row: {code: "{{ name }}"}
