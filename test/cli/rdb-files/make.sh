#!/bin/sh
# Makes one of the RDB files of this folder: sh make.sh DIRECTORY_OF_REDIS_SERVER_AND_CLI OUTPUT.rdb
# redis-8.8.rdb is from Redis 8.8.0 and valkey-9.1.rdb from Valkey 9.1.0. Each rejects the commands that only the other has.
set -eu
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
"$1/redis-server" --unixsocket "$work/socket" --dir "$work" --save '' --cluster-enabled yes --port 6399 --bind 127.0.0.1 \
  --maxmemory-policy allkeys-lfu > /dev/null &
until "$1/redis-cli" -s "$work/socket" CLUSTER ADDSLOTSRANGE 0 16383 > /dev/null 2>&1; do sleep 0.1; done
until "$1/redis-cli" -s "$work/socket" CLUSTER INFO | grep -q state:ok; do sleep 0.1; done
long=$(printf '%0100d' 7)
"$1/redis-cli" -s "$work/socket" > /dev/null << END
SET text $long PXAT 4102444800000
RPUSH list a 1 b
SADD set a b
ZADD zset 1.5 a -inf b
HSET small kept 1 timed 2
HPEXPIREAT small 4102444800001 FIELDS 1 timed
HSET large kept $long timed 2
HPEXPIREAT large 4102444800002 FIELDS 1 timed
XADD stream 1-1 a 1
XADD stream 2-1 b 2
XGROUP CREATE stream group 0
XREADGROUP GROUP group reader STREAMS stream >
VADD vectors VALUES 2 1 0 element
ARSET array 0 text 1 3.5 $long
FUNCTION LOAD "#!lua name=library\\nredis.register_function('one', function() return 1 end)"
SHUTDOWN SAVE
END
wait
mv "$work/dump.rdb" "$2"
