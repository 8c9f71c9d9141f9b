# Service levels: their options, and what several come to.
LIST ALL SERVICE LEVELS;
-- each row:
--   service_level text
--   timeout duration
--   workload_type text
--   shares int
--   percentage of all service level shares text
-- row 1:
--   'driver'
--   null
--   'batch'
--   200
--   '100.00%'
CREATE SERVICE LEVEL shop WITH timeout = 500ms AND workload_type = 'interactive' AND shares = 800;
-- ok
CREATE SERVICE_LEVEL reports WITH timeout = 2m AND workload_type = 'batch';
-- ok
CREATE SERVICE LEVEL shop;
-- error INVALID: Service level shop already exists (line 1:21 'shop') [errors#definition]
CREATE SERVICE LEVEL IF NOT EXISTS shop;
-- ok
ALTER SERVICE LEVEL reports WITH shares = 100;
-- ok
ALTER SERVICE LEVEL report WITH shares = 100;
-- error INVALID: Service level report doesn't exist (line 1:20 'report'); did you mean 'reports'? [errors#definition]
LIST ALL SERVICE LEVELS;
-- each row:
--   service_level text
--   timeout duration
--   workload_type text
--   shares int
--   percentage of all service level shares text
-- row 1:
--   'driver'
--   null
--   'batch'
--   200
--   '18.18%'
-- row 2:
--   'reports'
--   2m
--   'batch'
--   100
--   '9.09%'
-- row 3:
--   'shop'
--   500ms
--   'interactive'
--   800
--   '72.73%'
SELECT description FROM system.group0_history LIMIT 2;
-- description text
-- 'ALTER SERVICE LEVEL reports WITH shares = 100;'
-- 'CREATE SERVICE_LEVEL reports WITH timeout = 2m AND workload_type = ''batch'';'
ALTER SERVICE LEVEL shop WITH shares = 0;
-- error SYNTAX_ERROR: shares must be an integer from 1 to 1000 (line 1:30 'shares') [errors#definition]
ALTER SERVICE LEVEL shop WITH shares = 1001;
-- error SYNTAX_ERROR: shares must be an integer from 1 to 1000 (line 1:30 'shares') [errors#definition]
ALTER SERVICE LEVEL shop WITH share = 1;
-- error SYNTAX_ERROR: Unknown property 'share' (line 1:30 'share'); did you mean 'shares'? [errors#definition]
ALTER SERVICE LEVEL shop WITH timeout = 1d;
-- error INVALID: Timeout values are nonnegative durations in whole milliseconds, without days or months, up to 24h (line 1:30 'timeout'); write 500ms, 10s or null [errors#definition]
ALTER SERVICE LEVEL shop WITH timeout = 1500us;
-- error INVALID: Timeout values are nonnegative durations in whole milliseconds, without days or months, up to 24h (line 1:30 'timeout'); write 500ms, 10s or null [errors#definition]
ALTER SERVICE LEVEL shop WITH timeout = -1s;
-- error INVALID: Timeout values are nonnegative durations in whole milliseconds, without days or months, up to 24h (line 1:30 'timeout'); write 500ms, 10s or null [errors#definition]
ALTER SERVICE LEVEL shop WITH timeout = 5;
-- error INVALID: Timeout values are nonnegative durations in whole milliseconds, without days or months, up to 24h (line 1:30 'timeout'); write 500ms, 10s or null [errors#definition]
ALTER SERVICE LEVEL shop WITH workload_type = 'bach';
-- error INVALID: Invalid workload type (line 1:30 'workload_type'); did you mean 'batch'? [errors#definition]
CREATE SERVICE LEVEL "$own";
-- error INVALID: The service level default, and names starting with '$', are reserved (line 1:21 '"$own"') [errors#definition]
DROP SERVICE LEVEL default;
-- error INVALID: The service level default, and names starting with '$', are reserved (line 1:19 'default') [errors#definition]
DROP SERVICE LEVEL driver;
-- error INVALID: The service level of drivers is built in: it can be altered, not dropped (line 1:19 'driver') [errors#definition]

CREATE USER ann WITH PASSWORD '$PASSWORD';
-- ok
CREATE ROLE analysts;
-- ok
GRANT analysts TO ann;
-- ok
LIST EFFECTIVE SERVICE LEVEL OF ann;
-- error INVALID: Role ann doesn't have assigned any service level (line 1:32 'ann'); it uses the service level default [errors#definition]
ATTACH SERVICE LEVEL shop TO ann;
-- ok
ATTACH SERVICE LEVEL reports TO analysts;
-- ok
ATTACH SERVICE LEVEL reports TO nobody;
-- error INVALID: Role nobody doesn't exist (line 1:32 'nobody') [errors#definition]
ATTACH SERVICE LEVEL nothing TO ann;
-- error INVALID: Service level nothing doesn't exist (line 1:21 'nothing') [errors#definition]
LIST ALL ATTACHED SERVICE LEVELS;
-- role text  | service_level text
-- 'analysts' | 'reports'
-- 'ann'      | 'shop'
LIST ATTACHED SERVICE LEVEL OF ann;
-- role text | service_level text
-- 'ann'     | 'shop'
LIST EFFECTIVE SERVICE LEVEL OF ann;
-- service_level_option text | effective_service_level text | value text
-- 'workload_type'           | 'reports'                    | 'batch'
-- 'timeout'                 | 'shop'                       | '500ms'
-- 'shares'                  | 'reports'                    | '100'
@as ann LIST SERVICE LEVEL shop;
-- error UNAUTHORIZED: User ann has no DESCRIBE permission on <all service levels> or any of its parents [errors#unauthorized]
SELECT scheduling_group, connection_stage FROM system.clients WHERE username = 'ann' ALLOW FILTERING;
-- scheduling_group text | connection_stage text
-- 'sl:reports'          | 'READY'
DROP SERVICE LEVEL reports;
-- ok
ALTER SERVICE LEVEL shop WITH timeout = null AND workload_type = null;
-- ok
LIST EFFECTIVE SERVICE LEVEL OF ann;
-- service_level_option text | effective_service_level text | value text
-- 'workload_type'           | 'shop'                       | 'unspecified'
-- 'timeout'                 | 'shop'                       | null
-- 'shares'                  | 'shop'                       | '800'
DETACH SERVICE LEVEL FROM ann;
-- ok
SELECT * FROM system.role_attributes;
-- role text | name text | value text
-- (no rows)
SELECT * FROM system.service_levels_v2;
-- service_level text | shares int | timeout duration | workload_type text
-- 'shop'             | 800        | null             | null

# There are eight at most.
CREATE SERVICE LEVEL l2;
-- ok
CREATE SERVICE LEVEL l3;
-- ok
CREATE SERVICE LEVEL l4;
-- ok
CREATE SERVICE LEVEL l5;
-- ok
CREATE SERVICE LEVEL l6;
-- ok
CREATE SERVICE LEVEL l7;
-- ok
CREATE SERVICE LEVEL l8;
-- ok
CREATE SERVICE LEVEL l9;
-- error INVALID: Can't create service level: the limit of 8 is reached; drop one (line 1:21 'l9') [errors#definition]

# No name is empty.
CREATE SERVICE LEVEL '';
-- error INVALID: The name of a role, identity or service level can't be an empty string (line 1:21 '''') [errors#definition]
DETACH SERVICE LEVEL FROM '';
-- error INVALID: The name of a role, identity or service level can't be an empty string (line 1:26 '''') [errors#definition]
