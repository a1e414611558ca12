# What systemd does for a server: sh service.sh start|stop|restart|kill FOLDER ROLE
# FOLDER is the machine's. It has the server's own folder, its log and its process id.
pid=$2/$3.pid
runs() { [ -f "$pid" ] && grep -qs -- --config "/proc/$(cat "$pid")/cmdline"; }
case $1 in
stop | restart) runs && kill "$(cat "$pid")" ;;
kill) runs && kill -9 "$(cat "$pid")" ;;
esac
# The last thread of a killed process may still hold its files and ports.
[ "$1" = start ] || while [ -f "$pid" ] && [ -d "/proc/$(cat "$pid")" ]; do sleep 0.05; done
case $1 in
start | restart)
    runs && exit
    # Packet filters tell a gateway by its group.
    grouped="setpriv --regid 9443 --clear-groups"
    [ "$3" = gateway ] && $grouped true 2>/dev/null || grouped=
    # In a user namespace it cannot use the local sockets of storage servers, as on a host of its own.
    [ -f "$2/$3.apart" ] && apart="unshare --user" || apart=
    # After each start, a gateway reads with another provider what the last one has encrypted.
    echo >>"$2/$3.starts"
    STRONGROOM_CRYPTO_PROVIDER=$(echo ring aes-gcm aws-lc | cut -d' ' -f$(($(wc -l <"$2/$3.starts") % 3 + 1))) \
        $grouped $apart "$LIFE_PROGRAM" "$3" --config "$2/$3/$3.toml" </dev/null >>"$2/$3.log" 2>&1 &
    echo $! >"$pid"
    ;;
*) rm -f "$pid" ;;
esac
