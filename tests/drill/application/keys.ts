/** The keys of the application. Its role allows only `all` and the markers of its user. */
export const KEYS = {
  all: "app/",
  /** Each key with this prefix is written exactly once. */
  once: "app/once/",
  puts: "app/once/puts/",
  transfers: "app/once/transfers/",
  results: "app/once/results/",
  /** The balances of these accounts add up to zero. */
  accounts: "app/accounts/",
  queues: "app/queues/",
  sessions: "app/sessions/",
  /** One key for each probe. */
  probes: "app/probes/",
  /** The locks and jobs that clients hold throughout a fault. */
  held: "app/held/",
  lock: "app/lock",
  count: "app/count",
} as const;
