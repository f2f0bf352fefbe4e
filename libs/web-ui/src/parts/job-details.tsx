import { printable } from "@quorate/base";
import { keyLabel } from "@quorate/inspection";
import type { JobRecord, QueueJobs } from "@quorate/queue";
import type { VNode } from "preact";
import { queueNamed } from "../gateway/queues";
import { polled, useLive } from "../loading";
import { useWrite, type Write } from "../writing";
import { BackToList, OpenedHeading, submitHandler } from "./controls";
import { Card } from "./layout";
import { Loaded, WriteButton, WriteFailure } from "./loaded";
import { Time } from "./times";
import { Value } from "./value";

const JOB_POLL_INTERVAL_MS = 2000;
const MS_BY_TIME_UNIT: Readonly<Record<string, number>> = {
  minutes: 60_000,
  seconds: 1000,
  hours: 3_600_000,
  days: 86_400_000,
};
/**
 * The largest number that can be entered as a job's delay. Whatever the time unit, a larger number is surely
 * a typo.
 */
const DELAY_INPUT_MAX = 100_000;

/** Shows one job of a work queue, with the actions that an operator can take on the job. */
export function JobDetails({
  queue,
  id,
  isEditing,
}: {
  readonly queue: string;
  readonly id: string;
  readonly isEditing: boolean;
}): VNode {
  const load = async (signal: AbortSignal): Promise<JobRecord | "absent"> =>
    (await queueNamed(queue, signal).get(id)) ?? "absent";
  const liveJob = useLive(polled(load, { everyMs: JOB_POLL_INTERVAL_MS }), [queue, id]);
  const write = useWrite();
  return (
    <div class="opened">
      <Card title="Job" aside={<BackToList />}>
        <OpenedHeading>
          {keyLabel(printable(typeof liveJob.value === "object" ? liveJob.value.id : id), 1000)}
        </OpenedHeading>
        <Loaded live={liveJob} to="read this job">
          {(job) =>
            job === "absent" ? (
              <p>The queue has no such job. It may have been finished or cancelled.</p>
            ) : (
              <>
                <JobSummary job={job} />
                {isEditing && <JobActions queue={queue} job={job} write={write} />}
                <Value value={job.value} context={{ key: "" }} fileName={job.id} />
                {job.stack !== undefined && (
                  <pre tabIndex={0} aria-label="Stack of the last error">
                    {job.stack.split("\n").map(printable).join("\n")}
                  </pre>
                )}
              </>
            )
          }
        </Loaded>
        <WriteFailure write={write} to="change this job" />
      </Card>
    </div>
  );
}

function JobSummary({ job: { state, attempts, dueTime, time, reason } }: { readonly job: JobRecord }): VNode {
  return (
    <p>
      This job is <b>{state}</b>
      {dueTime && (
        <>
          {" "}
          until <Time time={dueTime.getTime()} />
        </>
      )}
      {time && (
        <>
          {" "}
          since <Time time={time.getTime()} />
        </>
      )}
      . {attempts !== undefined && `Attempts: ${attempts}. `}
      {reason !== undefined && `Reason: ${printable(reason)}`}
    </p>
  );
}

function JobActions({
  queue,
  job,
  write,
}: {
  readonly queue: string;
  readonly job: JobRecord;
  readonly write: Write;
}): VNode {
  const { uniqueId, state } = job;
  const submitJobChange = (changeJob: (jobs: QueueJobs) => Promise<boolean>): void =>
    write.submit(async () => {
      if (!(await changeJob(queueNamed(queue)))) throw new Error(`it is no longer ${state}`);
    });
  const cancel = (): void => {
    if (confirm(`Cancel the job ${keyLabel(printable(job.id))}? Its payload is deleted.`))
      submitJobChange((jobs) => jobs.cancel(uniqueId));
  };
  const reschedule = submitHandler((field) => {
    const delayMs = Math.round(Number(field("delay")) * MS_BY_TIME_UNIT[field("unit")]!);
    submitJobChange((jobs) => jobs.reschedule(uniqueId, delayMs));
  });
  if (state === "running") return <p class="quiet">A running job can't be changed.</p>;
  return (
    <form onSubmit={reschedule}>
      {state === "dead" ? (
        <WriteButton
          key="retry"
          write={write}
          onPress={() => submitJobChange((jobs) => jobs.retry(uniqueId))}
        >
          Retry
        </WriteButton>
      ) : (
        <>
          <label>
            Due in{" "}
            <input
              name="delay"
              type="number"
              min={0}
              max={DELAY_INPUT_MAX}
              step="any"
              defaultValue="0"
              required
            />
          </label>
          <select name="unit" aria-label="Unit">
            {Object.keys(MS_BY_TIME_UNIT).map((unit) => (
              <option>{unit}</option>
            ))}
          </select>
          <WriteButton write={write}>Reschedule</WriteButton>
        </>
      )}
      <WriteButton key="cancel" write={write} onPress={cancel}>
        Cancel job
      </WriteButton>
    </form>
  );
}
