-- Written after the flush, the snapshot and the backup, so only the commit log has it.
UPDATE strong.accounts SET balance = $i WHERE id = $i IF balance = 100
UPDATE kept.locks SET owner = 'bob' WHERE id = 7 IF owner = 'ann'
UPDATE kept.visits SET total = total + 100 WHERE page = $i
UPDATE kept.users SET email = 'new@example.com', name = 'renamed', age = 70 WHERE id = 7
DELETE FROM kept.users WHERE id = 8
INSERT INTO kept.points (p, c, v) VALUES (2, 0, [-50, 1, 0])
INSERT INTO kept.documents (p, c, body) VALUES (1, 5, 'replaced')
UPDATE kept.large SET parts[2] = 'short' WHERE p = 2 AND c = 'row'
INSERT INTO kept.dropped (id, name) VALUES (100, 'only logged')
DROP TABLE kept.dropped
TRUNCATE kept.emptied
INSERT INTO kept.emptied (id) VALUES (100)
UPDATE kept.members SET email = 'new@example.com' WHERE id = 7
BEGIN TRANSACTION UPDATE kept.members SET credit -= $i WHERE id = $i; UPDATE strong.payments SET amount += $i WHERE id = $i; COMMIT TRANSACTION
UPDATE kept.captured SET tags += ['second'] WHERE id = 7
BEGIN TRANSACTION UPDATE strong.captured SET balance -= 5 WHERE id = 7; UPDATE strong.captured SET balance += 5 WHERE id = 8; COMMIT TRANSACTION
DELETE FROM kept.captured WHERE id = 8
INSERT INTO kept.steps (step) VALUES ('after the backup')
