//! Places. The replies are those of Redis 8.

use super::*;

#[test]
fn positions() {
    check_story(
        "GEOADD k 13.361389 38.115556 Palermo 15.087269 37.502669 Catania -> :2
         ZSCORE k Palermo -> $16 3479099956230698
         GEOPOS k Palermo missing -> *2 *2 $18 13.361389338970184 $16 38.1155563954963 *-1
         GEOHASH k Palermo missing -> *2 $11 sqc8b49rny0 $-1
         GEODIST k Palermo Catania -> $11 166274.1516
         GEODIST k Palermo Catania mi -> $8 103.3182
         GEODIST k Palermo missing -> $-1
         GEODIST k Palermo Catania yards -> -ERR unsupported unit provided. please use M, KM, FT, MI
         GEOADD k XX CH 13 38 Palermo 1 1 new -> :1
         GEOADD k NX 180 85.05112878 corner 1 1 Palermo -> :1
         GEOPOS k corner -> *1 *2 $3 180 $11 85.05112878
         GEOADD k 1 1 a 181 1 b -> -ERR invalid longitude,latitude pair 181.000000,1.000000
         GEOADD k NX XX 1 1 a -> -ERR syntax error
         ZCARD k -> :3",
    );
}

#[test]
fn searches() {
    check_story(
        "GEOADD k 13.361389 38.115556 Palermo 15.087269 37.502669 Catania -> :2
         GEOADD k 12.758489 38.788135 west 17.241510 38.788135 east -> :2
         GEORADIUS k 15 37 200 km WITHDIST WITHHASH -> *2 *3 $7 Palermo $8 190.4424 :3479099956230698 *3 $7 Catania $7 56.4413 :3479447370796909
         GEORADIUS_RO k 15 37 200 km COUNT 1 WITHCOORD -> *1 *2 $7 Catania *2 $18 15.087267458438873 $17 37.50266842333162
         GEORADIUS k 15 37 200 km COUNT 1 ANY -> *1 $7 Palermo
         GEORADIUSBYMEMBER k west 100 km DESC -> *2 $7 Palermo $4 west
         GEORADIUSBYMEMBER_RO k missing 100 km -> -ERR could not decode requested zset member
         GEOSEARCH k FROMLONLAT 15 37 BYBOX 400 400 km ASC -> *4 $7 Catania $7 Palermo $4 east $4 west
         GEOSEARCH k FROMMEMBER east BYRADIUS 0 m -> *1 $4 east
         GEOSEARCH missing FROMMEMBER east BYRADIUS 1 m -> *0
         GEOSEARCH k FROMMEMBER east BYRADIUS 1 m ANY -> -ERR the ANY argument requires COUNT argument
         GEORADIUS_RO k 15 37 200 km STORE d -> -ERR syntax error
         GEOADD edge 179.99 0 east -179.99 0 west 0 85 north 179 85 beyond -> :4
         GEORADIUS edge 179.999 0 5 km -> *2 $4 east $4 west
         GEORADIUS edge 90 85 900 km ASC -> *2 $6 beyond $5 north",
    );
}

#[test]
fn stored_searches() {
    check_story(
        "GEOADD k 13.361389 38.115556 Palermo 15.087269 37.502669 Catania -> :2
         GEOSEARCHSTORE d k FROMLONLAT 15 37 BYRADIUS 200 km COUNT 1 -> :1
         ZRANGE d 0 -1 WITHSCORES -> *2 $7 Catania $16 3479447370796909
         GEORADIUS k 15 37 200 km STORE first STOREDIST d -> :2
         EXISTS first -> :0
         ZRANGE d 56.44 56.45 BYSCORE -> *1 $7 Catania
         GEORADIUS k 15 37 200 km STORE d WITHDIST -> -ERR STORE option in GEORADIUS is not compatible with WITHDIST, WITHHASH and WITHCOORD options
         GEORADIUSBYMEMBER missing a 1 km STORE d -> :0
         EXISTS d -> :0",
    );
}
