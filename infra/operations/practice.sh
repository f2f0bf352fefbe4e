# shellcheck shell=bash
# Runs the commands of the manual on one machine, to practise them. In bash, from the root of a checkout that is built:
#
#   . infra/operations/practice.sh
#
# Then paste the commands of a page. The machines m1 to m9 are directories in $PRACTICE, and their addresses 10.0.0.1 to 10.0.0.9 are
# ports of 127.0.0.1: with PRACTICE_PORTS=7, 10.0.0.2:2379 is 127.0.0.1:7279. The functions below stand in for ssh, systemctl (with
# the units of infra/systemd), journalctl, etcdctl and curl, and translate paths and addresses. In addition:
#
#   crash m2        all processes of the machine are killed
#   lose m2         the machine is gone, with its disk
#   practice_etcd   starts etcd on m1 to m3, for docs/tasks/coming-from-etcd.md
#   practice_end    stops everything, and deletes $PRACTICE

PRACTICE=${PRACTICE:-$PWD/.quorate/practice}
PRACTICE_PORTS=${PRACTICE_PORTS:-7}
PRACTICE_UNITS=$(cd "$(dirname "${BASH_SOURCE[0]}")/../systemd" && pwd)
PATH=$(cd "$(dirname "${BASH_SOURCE[0]}")/bin" && pwd):$PATH

ssh() { # MACHINE COMMAND...
  local MACHINE=$1
  shift
  mkdir -p "$PRACTICE/$MACHINE/etc" "$PRACTICE/$MACHINE/lib" "$PRACTICE/backups"
  QUORATE_NATS_URL=$(translate <<< nats://127.0.0.1:4222) eval "$(translate <<< "$*")"
}

# Only in commands for `ssh`, whose $MACHINE they read.
systemctl() { # start|stop|restart UNIT..., or kill --signal=NAME UNIT
  if [ "$1" = kill ]; then
    kill -s "${2#*=}" "$(command cat "$PRACTICE/$MACHINE/$3.pid")"
    return
  fi
  if [ "$1" = --no-block ]; then shift; fi
  local verb=$1 unit
  shift
  for unit in "$@"; do
    if [ "$verb" != start ]; then stop_unit "$unit"; fi
    if [ "$verb" != stop ]; then start_unit "$unit"; fi
  done
}
install() { mkdir -p "${!#}"; } # -d and options, then the directory
runuser() { # -u USER -- COMMAND...
  shift 3
  "$@"
}
journalctl() { command cat "$PRACTICE/$MACHINE/log"; }
cat() { command cat "$@" | translate; }

unit_text() {
  if [ "$1" != etcd ]; then
    command cat "$PRACTICE_UNITS/${1%%@*}$([[ $1 != *@* ]] || echo @).service"
    return
  fi
  printf '%s\n' EnvironmentFile=/etc/default/etcd ExecStart=/usr/local/bin/etcd KillSignal=SIGTERM
  sed 's/ .DAEMON_ARGS//' "$PRACTICE/$MACHINE"/etc/etcd.service.d/*.conf 2> /dev/null || true
}

start_unit() {
  local name=${1#*@} line file command
  line=$(unit_text "$1" | sed -e "s/%i/$name/g" | translate)
  file=$(sed -n 's/^EnvironmentFile=//p' <<< "$line")
  command=$(sed -n 's#^ExecStart=/usr/local/bin/##p' <<< "$line" | tail -n 1)
  # shellcheck disable=SC2046,SC2086 # a word for each variable and flag
  env -u QUORATE_NATS_URL ETCD_LISTEN_NATS_URL="$(translate <<< nats://127.0.0.1:4222)" \
    $(sed -n 's/^Environment=//p' <<< "$line") \
    $([ -z "$file" ] || grep '^[A-Z]' "$file" | tr -d '"') $command >> "$PRACTICE/$MACHINE/log" 2>&1 < /dev/null &
  echo $! > "$PRACTICE/$MACHINE/$1.pid"
}

stop_unit() {
  local pid signal
  signal=$(unit_text "$1" | sed -n 's/^KillSignal=//p')
  pid=$(command cat "$PRACTICE/$MACHINE/$1.pid")
  kill -s "$signal" "$pid" 2> /dev/null || true
  while kill -0 "$pid" 2> /dev/null; do sleep 0.1; done
}

scp() { # FILE MACHINE:PATH
  cp "$1" "$(MACHINE=${2%%:*} translate <<< "${2#*:}")"
}

etcdctl() {
  local how=command
  # A mirror runs in the background and is ended by its process id, which must not be that of this function.
  if [ "$1" = make-mirror ] && [ "$BASHPID" != $$ ]; then how=exec; fi
  # etcdctl refuses the variable beside the flag, even if it is empty.
  if [ -z "${ETCDCTL_ENDPOINTS:-}" ]; then
    translated etcdctl "$@"
  else
    ETCDCTL_ENDPOINTS=$(translate <<< "$ETCDCTL_ENDPOINTS") translated etcdctl "$@"
  fi
}
curl() { translated curl "$@"; }

translated() { # PROGRAM ARGUMENT...
  local program=$1 word
  local -a words=()
  shift
  for word in "$@"; do
    # Every address and path has one of these characters. Other words need no process.
    if [[ $word == *[:/]* ]]; then word=$(translate <<< "$word"); fi
    words+=("$word")
  done
  "${how:-command}" "$program" "${words[@]}"
}

# The ports keep their last two digits: 2379, 2380 and 2381, 4222 and 6222 become 79, 80, 81, 22 and 62.
translate() {
  local machine=${MACHINE:-} ports
  local -a rules=(
    -e "s#10\.0\.0\.([1-9]):6222#127.0.0.1:$PRACTICE_PORTS\162#g"
    -e "s#10\.0\.0\.([1-9]):(23|42)([0-9]{2})#127.0.0.1:$PRACTICE_PORTS\1\3#g"
    -e "s#/var/lib/quorate-backups#$PRACTICE/backups#g"
  )
  if [ -n "$machine" ]; then
    ports=$PRACTICE_PORTS${machine#m}
    rules+=(
      -e "s#(127\.0\.0\.1|localhost):(23|42)([0-9]{2})([^0-9]|\$)#127.0.0.1:$ports\3\4#g"
      -e "s#/var/lib/quorate#$PRACTICE/$machine/lib#g; s#/etc/quorate#$PRACTICE/$machine/etc#g"
      -e "s#/var/lib/etcd#$PRACTICE/$machine/lib/etcd#g; s#/etc/(default|systemd/system)/etcd#$PRACTICE/$machine/etc/etcd#g"
    )
  fi
  sed -E "${rules[@]}"
}

crash() {
  local file
  for file in "$PRACTICE/$1"/*.pid; do kill -9 "$(command cat "$file")" 2> /dev/null || true; done
  sleep 1 # the broker of a member ends with it
}

lose() {
  crash "$1"
  rm -r "${PRACTICE:?}/$1"
}

practice_etcd() {
  local number
  for number in 1 2 3; do
    printf 'ETCD_%s\n' "NAME=m$number" DATA_DIR=/var/lib/etcd \
      {LISTEN,ADVERTISE}"_CLIENT_URLS=http://10.0.0.$number:2379" {LISTEN,INITIAL_ADVERTISE}"_PEER_URLS=http://10.0.0.$number:2380" \
      INITIAL_CLUSTER=m1=http://10.0.0.1:2380,m2=http://10.0.0.2:2380,m3=http://10.0.0.3:2380 |
      ssh "m$number" "cat > /etc/default/etcd"
    ssh "m$number" systemctl start etcd
  done
  until ETCDCTL_API=3 ETCDCTL_ENDPOINTS=http://10.0.0.1:2379 etcdctl put greeting hello; do sleep 1; done
}

practice_end() {
  local file
  for file in "$PRACTICE"/m?/*.pid; do kill "$(command cat "$file")" 2> /dev/null || true; done
  wait
  rm -r "$PRACTICE"
}
