# How `.ci/run` runs its steps, remembers their results, and cleans up.
#
# All checks together take long, and something may interrupt them. So each step has a directory in a record, which lies in `.git` and is
# named for the content of the files that the step depends on. The directory gets the file `passed` when the step has passed. The step finds
# the directory in QUORATE_STEP, and notes there which of its parts have passed, its `failures`, and its `findings`, which fail nothing.
# `--all` leaves out what has passed. The gate alone always runs whole.

# Reads the arguments into `stage` and `parts`. PARTS has the names of all parts.
read_arguments() {
  stage=gate parts=(gate)
  case "$#:${1:-}" in
    0:) ;;
    1:--all) stage=all parts=("${PARTS[@]}") ;;
    *:--all)
      stage=all parts=("${@:2}")
      for part in "${parts[@]}"; do [[ $part != *" "* && " ${PARTS[*]} " == *" $part "* ]] || refuse "There is no part \"$part\"."; done
      ;;
    *) refuse ;;
  esac
}

refuse() {
  printf '%s\n' "$@" "Usage: .ci/run [--all [PART...]]" "Parts: ${PARTS[*]}" >&2
  exit 2
}

begin_run() {
  records="$(git rev-parse --absolute-git-dir)/ci"
  mkdir -p "$records"
  local other=""
  [[ ! -f $records/process ]] || other="$(<"$records/process")"
  if [[ -n $other && $other == "$(identity_of "${other%% *}")" ]]; then
    echo "Process ${other%% *} runs the checks of this checkout already." >&2
    exit 2
  fi
  identity_of $$ >"$records/process"
  # A call that was killed could not clean up.
  end_processes
  scratch="$(mktemp -d)"
  # Nor could it drop its results if files changed while it ran.
  [[ ! -f $records/began || -z $(changed_files) ]] || drop_results
  rm -f "$records/began" "$records/ran"
  tree="$(tree_of_files)"
  echo "$tree" >"$records/began"
  steps_use
  # The directories of this call's steps.
  steps=()
  is_complete=no
  trap finish EXIT
  # Without this, the run would go on if the running step handles Ctrl-C itself.
  trap 'exit 130' INT
  # All processes of the steps inherit this mark, also clusters that detach themselves.
  export CI_RUN_RECORDS="$records"
}

end_run() {
  join_steps
  is_complete=yes
}

# steps_use [ENTRY...]: the next steps run these specs, programs or directories. They stay passed while the product and the files that
# own-files.cjs finds from there are unchanged. Without an entry, they depend on all files.
steps_use() {
  local key="$tree"
  (($# == 0)) || key="$(git ls-tree -rz "$tree" | node "$(dirname "${BASH_SOURCE[0]}")/own-files.cjs" "$@" | git hash-object --stdin)"
  record="$records/$key"
}

# `check`, `require` and `prepare` take the name of a step and its command.

# Runs a step. The next ones run also if it fails, so that one run shows all failures.
check() { run_step "$@" || true; }

# Runs a step whose failure ends the run at once.
require() { run_step "$@"; }

# Like `check`, for a step that every call needs, since the record can't tell what is still installed.
prepare() { stage=gate check "$@"; }

# Runs `check`, `require` or `prepare` in the background, and shows its output when it has ended.
beside() {
  steps+=("$record/$2")
  {
    local output="$scratch/output-$BASHPID" status=0
    "$@" >"$output" 2>&1 </dev/null || status=$?
    cat "$output"
    ((status == 0)) || kill $$
  } &
}

# Waits for the steps in the background.
join_steps() { wait; }

end_after_failure() { [[ -z $(steps_not_passed) ]]; }

# Only the file `passed` proves a success. A step may be killed, or find the disk too full to note its failure.
steps_not_passed() {
  for step in "${steps[@]}"; do [[ -f $step/passed ]] || echo "${step##*/}"; done
}

run_step() {
  local directory="$record/$1" began=$SECONDS status=0
  steps+=("$directory")
  [[ $stage != gate ]] || rm -f "$directory/passed" "$directory/specs"
  if [[ -f $directory/passed ]]; then
    printf '\n== %s: has passed on these files\n' "$1"
    return
  fi
  echo "$directory" >>"$records/ran"
  mkdir -p "$directory"
  # A test that fails once and passes then is flaky. So the end of the run names the failures of earlier calls, too.
  if [[ -f $directory/failures ]]; then
    cat "$directory/failures" >>"$directory/earlier-failures"
    rm "$directory/failures"
  fi
  printf '\n== %s (after %d s)\n' "$1" "$began"
  QUORATE_STEP="$directory" "${@:2}" || status=$?
  # The step has not failed if the run was killed, or if Ctrl-C or a closed pipe has ended the step.
  if [[ ! -d /proc/$$ ]] || ((status == 130 || status == 141)); then exit 1; fi
  if ((status == 0)); then
    echo $((SECONDS - began)) >"$directory/passed"
    printf '%6d  %s\n' "$(<"$directory/passed")" "$1" >>"$scratch/times"
  else
    echo "The step \"$1\" failed with exit code $status." >>"$directory/failures"
    cat "$directory/failures" >>"$scratch/failures"
    return 1
  fi
}

finish() {
  set +e
  trap '' INT TERM HUP PIPE
  # A step that is ended here has not failed.
  local failures
  failures="$(cat "$scratch/failures" 2>/dev/null)"
  for job in $(jobs -p); do kill -KILL "$job"; done 2>/dev/null
  end_processes 2>/dev/null
  show "Seconds of the steps that passed in this call" "$(cat "$scratch/times" 2>/dev/null)"
  show "Seconds of the twenty slowest specs" "$(slowest_specs)"
  show "Failed in an earlier call on these files" "$(notes earlier-failures)"
  show "FOUND by new seeds. This doesn't fail the run, but each seed must become a test: see tests/simulation/README.md" \
    "$(notes findings)"
  local status=0 not_passed
  not_passed="$(steps_not_passed)"
  show "Steps that have not passed" "$not_passed"
  show "FAILED" "$failures"
  if [[ -n $not_passed || $is_complete == no ]]; then status=1; fi
  local changed
  changed="$(changed_files)"
  if [[ -n $changed ]]; then
    drop_results
    show "The run counts for nothing, because these files have changed meanwhile" "$changed"
    status=1
  elif [[ -z $failures && $is_complete == no ]]; then
    printf '\nThe run was interrupted. `--all` leaves out what has passed.\n'
  fi
  ((status != 0)) || printf '\nAll is well, after %d s.\n' "$SECONDS"
  rm -rf "$scratch" "$records"/{process,began,ran}
  exit "$status"
}

show() { [[ -z $2 ]] || printf '\n== %s\n%s\n' "$1" "$2"; }

# notes FILE: prints this file of each step of the call.
notes() { for step in "${steps[@]}"; do cat "$step/$1" 2>/dev/null || true; done; }

# Drops the results of the steps that have run in the last call. Those that it left out have passed before, and stay passed.
drop_results() { [[ ! -f $records/ran ]] || xargs -rd '\n' rm -rf <"$records/ran"; }

slowest_specs() {
  notes specs | awk '{ seconds[$3] = $1 } END { for (spec in seconds) printf "%6.0f  %s\n", seconds[spec], spec }' |
    sort -rn | sed -n 1,20p
}

# Names the content of the work tree, with all that is not committed yet and not ignored.
tree_of_files() {
  local -x GIT_INDEX_FILE="$scratch/index"
  git read-tree HEAD && git add --all && git write-tree
}

# The files that have changed since the last call began. Their times also show a change that was undone.
changed_files() {
  local tree
  tree="$(<"$records/began")"
  {
    git diff --name-only "$tree" "$(tree_of_files)"
    git ls-tree -rz --name-only "$tree" | while IFS= read -rd '' file; do
      [[ ! $file -nt $records/began ]] || echo "$file"
    done
  } | sort -u
}

# The id of a process and the time of its start, since another process may get the same id later.
identity_of() { awk '{ print $1, $22 }' "/proc/$1/stat" 2>/dev/null || true; }

# Ends the processes that have the mark of this checkout. They get five seconds to clean up.
end_processes() {
  local signal=TERM pids
  for attempt in {1..50}; do
    pids="$(CI_RUN_RECORDS='' marked_processes)"
    [[ -n $pids ]] || return 0
    ((attempt < 25)) || signal=KILL
    kill "-$signal" $pids 2>/dev/null || true
    signal=CONT
    sleep 0.2
  done
}

marked_processes() { grep -lsxzF "CI_RUN_RECORDS=$records" /proc/[0-9]*/environ | cut -d / -f 3 || true; }
