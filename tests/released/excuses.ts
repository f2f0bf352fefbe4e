/** Differences from a release that are intended. */
interface Excuse {
  readonly reason: string;
  /** For each release, the whole text of each finding, or the whole title of each test. So no excuse covers a later break. */
  readonly items: Readonly<Record<string, readonly string[]>>;
}

const QUEUE_SPANS = [
  "QueueContext.sampledTrace is gone, at Job(context)",
  "QueueContext.spans is now required",
  "QueueDependencies.sampledTrace is gone, at Queue(dependencies)",
  "QueueDependencies.spans is now required",
];

export const EXCUSES: readonly Excuse[] = [
  {
    reason: "Since 10c51d1d, results have `toJSON`",
    items: {
      c5cd3175: ["InformerEntry.toJSON is now required"],
      "4edbb2b1": ["InformerEntry.toJSON is now required"],
    },
  },
  {
    reason: "Since 10c51d1d, the client finds the only cluster",
    items: {
      c5cd3175: ["ConnectOptions.cluster is now optional"],
      "4edbb2b1": ["ConnectOptions.cluster is now optional"],
    },
  },
  {
    reason: "Since 4edbb2b1, `informer` of a closed client rejects `synced` and no longer throws",
    items: { c5cd3175: ["ends with its loop, its informer and its client"] },
  },
  {
    reason: "The client makes these objects. No manual shows their constructors",
    items: {
      c5cd3175: [
        "InformerDependencies.keys is now required",
        "InformerDependencies.mustBeOpen is now required",
        "WatchDependencies.keys is now required",
        "WatchDependencies.mustBeOpen is now required",
      ],
      "4edbb2b1": [
        "ClusterAuth(dependencies).secrecy is now required",
        "SessionDependencies.watchKey is now required",
      ],
      "10c51d1d": [
        "QueueContext.expiring is now required",
        "QueueContext.wallClock is now required",
        "QueueContext.watchKey is now required",
        "QueueContext.workerClient is now required",
        "QueueDependencies.expiring is now required",
        "QueueDependencies.wallClock is now required",
        "QueueDependencies.watchKey is now required",
        "QueueDependencies.workerClient is now required",
        "SessionDependencies.watchKey is now required",
        "Job(trace) is gone",
        "QueueContext.closingClient is now required",
        "QueueContext.looseEnds is now required",
        "QueueDependencies.closingClient is now required",
        ...QUEUE_SPANS,
      ],
      "71829f28": [
        "Job(trace) is gone",
        "QueueContext.closingClient is now required",
        "QueueContext.looseEnds is now required",
        "QueueDependencies.closingClient is now required",
        ...QUEUE_SPANS,
      ],
      c79b34b0: QUEUE_SPANS,
    },
  },
  {
    reason: "Only a program with its own transport, or its own stand-in for the client, sees this",
    items: {
      c5cd3175: [
        "KeyRange.end is gone, at Pick.watch(range)",
        "KeyRange.start is gone, at Pick.watch(range)",
        "ServiceEndpoint.handler(failed) is now required",
        "Transport.isDirect is now required",
        "Transport.openInbox is now required",
      ],
    },
  },
  {
    reason: "These refusals are now warnings",
    items: {
      "4edbb2b1": ["refuses options that don't exist, and values that they can't have"],
      "10c51d1d": [
        "is refused by list if it finds nothing, but its prefix would",
        "refuses options that don't exist, and values that they can't have",
        "are checked by %s",
        "name what a wrong one probably means",
        "are refused by calls that have none",
      ],
    },
  },
  {
    reason: "The test takes a failed job again at once, but retries now back off",
    items: {
      "10c51d1d": ["doesn't finish a job without its result if the handler hides that finish has failed"],
    },
  },
  {
    reason:
      "A stop, and a take whose caller has left, no longer use an attempt. The tests expect that, or let `close` stand for a crash",
    items: {
      "10c51d1d": [
        "gives back a job that arrives after its caller has left",
        "gives the job of a dead worker to one that waits",
      ],
      "71829f28": [
        "gives the job of a dead worker to one that waits",
        "gives back a job that arrives after its caller has left",
        "retries the jobs of a crashed worker alone, so that only the bad one dies",
      ],
    },
  },
  {
    reason: "The test contradicts 71829f28, where a nightly job runs again after it has died once",
    items: { c79b34b0: ["keeps its id as long as it exists, also when it is dead"] },
  },
  {
    reason: "A healthy job no longer waits for a crashed one",
    items: {
      "71829f28": ["keeps no job waiting for ever beside a crashed one, whose handler may need its result"],
    },
  },
  {
    reason:
      "The test demands six batches for a job, which now needs five. Today's version of it loses each of those",
    items: Object.fromEntries(
      ["10c51d1d", "71829f28", "c79b34b0"].map((release) => [
        release,
        ["adds, takes and finishes once if a batch is %s"],
      ]),
    ),
  },
  {
    reason: "The test counts the client's batches to find its moment",
    items: {
      "10c51d1d": ["finds the jobs of a worker that dies while those of another are returned"],
      "71829f28": ["finds the jobs of a worker that dies while those of another are returned"],
    },
  },
];
