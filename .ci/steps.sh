# How `.ci/run` runs its steps, remembers their results, and cleans up.
#
# All checks together take long, and something may interrupt them. So each step has a folder in the record, which lies in `.git` and is
# named for the content of the work tree. The folder gets the file `passed` when the step has passed. The step finds the folder in
# QUORATE_STEP, and notes there which of its parts have passed. `--all` leaves out what has passed. The gate always runs whole.

begin_run() {
  case "$*" in
    "") stage=gate ;;
    --all) stage=all ;;
    *)
      echo "Usage: .ci/run [--all]" >&2
      exit 2
      ;;
  esac
  records="$(git rev-parse --absolute-git-dir)/ci"
  mkdir -p "$records"
  if [[ -f $records/pid ]] && grep -qsF .ci/run "/proc/$(<"$records/pid")/cmdline"; then
    echo "Process $(<"$records/pid") runs the checks of this checkout already." >&2
    exit 2
  fi
  echo $$ >"$records/pid"
  # A call that was killed could not clean up.
  end_processes
  scratch="$(mktemp -d)"
  tree="$(tree_of_files)"
  record="$records/$tree"
  is_complete=no
  trap finish EXIT
  # All processes of the steps inherit this mark, also clusters that detach themselves.
  export QUORATE_RUN="$records"
}

end_run() { is_complete=yes; }

# Each of these three takes the name of a step and its command.

# Runs a step. The next ones run also if it fails, so that one run shows all failures.
check() { run_step "$@" || true; }

# Runs a step whose failure ends the run at once.
require() { run_step "$@"; }

# Like `require`, for a step that every call needs, since the record can't tell what is still installed.
prepare() { stage=gate run_step "$@"; }

# Runs one of the three in the background, and shows its output when it has ended.
beside() {
  {
    local output="$scratch/output-$BASHPID" status=0
    "$@" >"$output" 2>&1 </dev/null || status=$?
    cat "$output"
    ((status == 0)) || kill $$
  } &
}

# Waits for the steps in the background.
join_steps() { wait; }

run_step() {
  local folder="$record/$1" began=$SECONDS status=0
  [[ $stage == all ]] || rm -rf "$folder"
  if [[ -f $folder/passed ]]; then
    printf '\n== %s: has passed on these files\n' "$1"
    return
  fi
  mkdir -p "$folder"
  # A test that fails once and passes then is flaky. So the end of the run names the failures of earlier calls, too.
  if [[ -f $folder/failures ]]; then
    cat "$folder/failures" >>"$folder/earlier-failures"
    rm "$folder/failures"
  fi
  printf '\n== %s (after %d s)\n' "$1" "$began"
  QUORATE_STEP="$folder" "${@:2}" || status=$?
  # A step in the background may outlive a run that was killed. Its end then tells nothing.
  [[ -d /proc/$$ ]] || exit 1
  if ((status == 0)); then
    echo $((SECONDS - began)) >"$folder/passed"
    printf '%6d  %s\n' "$(<"$folder/passed")" "$1" >>"$scratch/times"
  else
    echo "The step \"$1\" failed with exit code $status." >>"$folder/failures"
    cat "$folder/failures" >>"$scratch/failures"
    return 1
  fi
}

finish() {
  set +e
  trap '' INT TERM
  # A step that is ended here has not failed.
  local failures
  failures="$(cat "$scratch/failures" 2>/dev/null)"
  for job in $(jobs -p); do kill -KILL "$job"; done 2>/dev/null
  end_processes 2>/dev/null
  show "Seconds of the steps that passed in this call" "$(cat "$scratch/times" 2>/dev/null)"
  show "Seconds of the twenty slowest specs" "$(slowest_specs)"
  show "Failed in an earlier call on these files" "$(cat "$record"/*/earlier-failures 2>/dev/null)"
  show "FAILED" "$failures"
  local status=0
  if [[ -n $failures || $is_complete == no ]]; then status=1; fi
  if [[ $(tree_of_files) != "$tree" ]]; then
    rm -rf "$record"
    printf '\nFiles have changed during the run, so its results are not recorded.\n'
    [[ $stage == gate ]] || status=1
  elif [[ -z $failures && $is_complete == no ]]; then
    printf '\nThe run was interrupted. `.ci/run --all` leaves out what has passed.\n'
  fi
  ((status != 0)) || printf '\nAll is well, after %d s.\n' "$SECONDS"
  rm -rf "$scratch" "$records/pid"
  exit "$status"
}

show() { [[ -z $2 ]] || printf '\n== %s\n%s\n' "$1" "$2"; }

slowest_specs() {
  cat "$record"/*/specs 2>/dev/null | awk '{ seconds[$3] = $1 } END { for (spec in seconds) printf "%6.0f  %s\n", seconds[spec], spec }' |
    sort -rn | sed -n 1,20p
}

# Names the content of the work tree, with all that is not committed yet and not ignored.
tree_of_files() {
  local -x GIT_INDEX_FILE="$scratch/index"
  git read-tree HEAD && git add --all && git write-tree
}

# Ends the processes that have the mark of this checkout. They get five seconds to clean up.
end_processes() {
  local signal=TERM pids
  for attempt in {1..50}; do
    pids="$(QUORATE_RUN='' marked_processes)"
    [[ -n $pids ]] || return 0
    ((attempt < 25)) || signal=KILL
    kill "-$signal" $pids 2>/dev/null || true
    signal=CONT
    sleep 0.2
  done
}

marked_processes() { grep -lsxzF "QUORATE_RUN=$records" /proc/[0-9]*/environ | cut -d / -f 3 || true; }
