INSERT INTO types.natives (id, an_ascii, a_bigint, a_blob, a_boolean, a_date, a_decimal, a_double, a_duration, a_float, an_inet,
    a_smallint, a_text, a_time, a_timestamp, a_timeuuid, a_tinyint, a_uuid, a_varint)
VALUES (1, 'plain', 9223372036854775807, 0x00ff, true, '1969-07-20', -12345678901234567890.12345678900, 0.1, 14mo3d1ns, 1.5, '2001:db8::1',
    -32768, 'Grüße 🍋', '23:59:59.999999999', '2027-01-02T03:04:05.678Z', 5b6962dd-3f90-11ef-8000-000000000001, -128,
    123e4567-e89b-42d3-a456-426614174000, -123456789012345678901234567890);
INSERT INTO types.natives (id, an_ascii, a_bigint, a_blob, a_boolean, a_date, a_decimal, a_double, a_duration, a_float, an_inet,
    a_smallint, a_text, a_time, a_timestamp, a_timeuuid, a_tinyint, a_uuid, a_varint)
VALUES (2, '', -9223372036854775808, 0x, false, '0001-01-01', 1E+30, -0.0, -1y2d3h, -Infinity, blobAsInet(0x00000000000000000000ffff01020304),
    0, '', '00:00:00', -62135596800000, 00000000-0000-1000-8000-000000000000, 0,
    00000000-0000-0000-0000-000000000000, 0);
INSERT INTO types.natives (id) VALUES (3);
INSERT INTO types.composites (id, a_list, a_set, a_map, by_point, nested, a_tuple, floats, texts, stage, items, home, office)
VALUES (1, [2, 1, 2], {'a', 'b'}, {'2027-01-02': 9007199254740993}, {(1, null): ['open', 'paid in full'], (1, 2): []}, [{1, 2}, {}],
    (7, '', []), [0.5, -2], ['', 'two'], 'paid in full', [{name: 'tea', size: 2, tags: ['green'], since: -62135596800000}],
    {street: 'Via Roma', place: (3, 4), gift: {name: 'jam', tags: []}}, {street: 'Corso Cavour'});
INSERT INTO types.composites (id, nested, a_tuple, floats, texts, stage, home)
VALUES (2, [], (0, 'x', [1]), [0, 0], ['a', 'b'], 'open', {street: ''});
INSERT INTO types.composites (id, nested, a_tuple, floats, texts, stage, home)
VALUES (3, [], (0, 'x', [1]), [0, 0], ['a', 'b'], 'lost', {street: ''});
INSERT INTO types.options (id, note, data, number, numbers, place, stage) VALUES (1, '', 0x, 0, [], (0, null), 'open');
INSERT INTO types.options (id) VALUES (2);
