import { printable } from "@quorate/base";
import {
  JOB_STATES,
  keyLabel,
  numberText,
  queueTable,
  truncateText,
  type Overview,
  type QueueFacts,
} from "@quorate/inspection";
import { PAUSE_CAVEAT_TEXT, type JobRecord, type JobState, type QueueSummary } from "@quorate/queue";
import type { ComponentChildren, VNode } from "preact";
import { queueNamed } from "../gateway/queues";
import { polled, useLive } from "../loading";
import { IfReadable } from "../parts/access";
import { Field, Pager, submitHandler } from "../parts/controls";
import { JobDetails } from "../parts/job-details";
import { Card, Table } from "../parts/layout";
import { Loaded, WriteButton, WriteFailure } from "../parts/loaded";
import { Time } from "../parts/times";
import { goTo, useRoute } from "../router";
import { prefixRange } from "../values/key-ranges";
import { choiceOrFirst, linkTo, pageStarts } from "../values/view-route";
import { previewOf } from "../values/readable-value";
import { useWrite } from "../writing";

const JOBS_POLL_INTERVAL_MS = 2000;
const JOBS_PER_PAGE = 20;
/** The name of the job list in the URL. */
const JOB_LIST_NAME = "jobs";

export function QueuesView({
  overview,
  isEditing,
}: {
  readonly overview: Overview;
  readonly isEditing: boolean;
}): VNode {
  const { queue, job } = useRoute();
  const onSearch = submitHandler((field) =>
    goTo({ view: "queues", queue: field("queue"), job: field("job") }),
  );
  return (
    <>
      <Card title="Work queues">
        <form onSubmit={onSearch}>
          <Field label="Queue" name="queue" value={queue} />
          <Field label="Job id" name="job" value={job} placeholder="optional" />
          <button>Open</button>
        </form>
        {overview.details ? (
          <AllQueues queues={overview.details.queues ?? []} />
        ) : (
          <p class="quiet">Only users with the role root see a list of all queues.</p>
        )}
      </Card>
      {queue !== undefined && (
        <IfReadable
          range={prefixRange(`${queue}/`)}
          routeForPrefix={(prefix) => ({ view: "queues", queue: prefix.replace(/\/$/, "") })}
        >
          <div class={job === undefined ? undefined : "columns top"}>
            <Queue key={queue} name={queue} isEditing={isEditing} />
            {job !== undefined && (
              <JobDetails key={`${queue}\n${job}`} queue={queue} id={job} isEditing={isEditing} />
            )}
          </div>
        </IfReadable>
      )}
    </>
  );
}

function AllQueues({ queues }: { readonly queues: readonly QueueFacts[] }): VNode {
  const { head, rows } = queueTable(queues);
  const linkedRows = rows.map(([title, ...cells], index) => [
    <a href={linkTo({ view: "queues", queue: queues[index]!.name })}>{title}</a>,
    ...cells,
  ]);
  return (
    <Table
      head={head}
      rows={linkedRows}
      numeric={[1, 2, 3, 4, 5]}
      empty="No queue with jobs has been counted."
    />
  );
}

function Queue({ name, isEditing }: { readonly name: string; readonly isEditing: boolean }): VNode {
  const route = useRoute();
  const shownJobState = choiceOrFirst(JOB_STATES, route.state);
  const pageStart = pageStarts(route, JOB_LIST_NAME).at(-1);
  const summary = useLive(
    polled((signal) => queueNamed(name, signal).summary(), { everyMs: JOBS_POLL_INTERVAL_MS }),
    [name],
  );
  const liveJobPage = useLive(
    polled(
      (signal) => queueNamed(name, signal).list(shownJobState, { after: pageStart, limit: JOBS_PER_PAGE }),
      {
        everyMs: JOBS_POLL_INTERVAL_MS,
      },
    ),
    [name, shownJobState, pageStart],
  );
  const jobCells = (job: JobRecord): ComponentChildren[] => [
    <a href={linkTo({ ...route, job: job.uniqueId })} aria-current={job.uniqueId === route.job}>
      {keyLabel(printable(job.id), 60)}
    </a>,
    job.attempts,
    <code>{previewOf("", job.value)}</code>,
    ...(job.dueTime ? [<Time time={job.dueTime.getTime()} />] : []),
    ...(shownJobState === "dead" ? [truncateText(printable(job.reason ?? ""))] : []),
  ];
  return (
    <Card title="Jobs">
      <h3>{keyLabel(name)}</h3>
      <Loaded live={summary} to="count the jobs">
        {(counts) => <Summary name={name} summary={counts} state={shownJobState} isEditing={isEditing} />}
      </Loaded>
      <div class="list">
        <Pager key={shownJobState} list={JOB_LIST_NAME} itemsLabel="jobs" next={liveJobPage.value?.next} />
        <Loaded live={liveJobPage} to="list the jobs">
          {({ jobs }) => (
            <Table
              head={[
                "Job",
                "Attempts",
                "Payload",
                ...(shownJobState === "delayed" ? ["Due"] : shownJobState === "dead" ? ["Reason"] : []),
              ]}
              numeric={[1]}
              rows={jobs.map(jobCells)}
              empty={`No ${pageStart === undefined ? "" : "further "}job is ${shownJobState}.`}
            />
          )}
        </Loaded>
      </div>
    </Card>
  );
}

function Summary({
  name,
  summary,
  state,
  isEditing,
}: {
  readonly name: string;
  readonly summary: QueueSummary;
  readonly state: JobState;
  readonly isEditing: boolean;
}): VNode {
  const write = useWrite();
  const { isPaused } = summary;
  const togglePaused = (): void =>
    write.submit(() => (isPaused ? queueNamed(name).resume() : queueNamed(name).pause()));
  return (
    <>
      <p class="buttons tabs">
        {JOB_STATES.map((jobState) => (
          <a
            href={linkTo({ view: "queues", queue: name, state: jobState })}
            aria-current={jobState === state && "page"}
          >
            {numberText(summary[jobState])} {jobState}
          </a>
        ))}
        {isEditing && (
          <WriteButton write={write} onPress={togglePaused}>
            {isPaused ? "Resume" : "Pause"}
          </WriteButton>
        )}
      </p>
      <WriteFailure write={write} to="change this queue" />
      {isPaused && (
        <p class="notice">
          <b>This queue is paused.</b> Running jobs finish, and no others start. {PAUSE_CAVEAT_TEXT}
        </p>
      )}
      {!isEditing && <p class="quiet">To pause the queue or to change a job, tick "Allow editing".</p>}
    </>
  );
}
