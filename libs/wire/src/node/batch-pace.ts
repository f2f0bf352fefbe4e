type Headers = Readonly<Record<string, string>>;

/**
 * A gateway sets this header on a proposal if more requests are still queued in the gateway. The value names
 * the client whose requests are queued.
 */
const BACKLOG_HEADER = "Quorate-Backlog";
/**
 * The leader sets this header on its responses while it wants gateways to send smaller batches. The value is
 * the maximum cost of a batch. The cost of each request is its size in bytes plus one kilobyte.
 */
const BATCH_COST_HEADER = "Quorate-Batch-Cost";
const CLIENT_NAME_CHARACTERS_MAX = 128;

export function backlogHeaders(client: string): Headers {
  const escapedClientName = client
    .slice(0, CLIENT_NAME_CHARACTERS_MAX)
    .replace(/[^!-~]/g, (character) => `%${character.charCodeAt(0)}`);
  return { [BACKLOG_HEADER]: escapedClientName };
}

export function readBacklogClient(headers: Headers | undefined): string | undefined {
  return headers?.[BACKLOG_HEADER];
}

export function batchCostHeaders(cost: number): Headers {
  return { [BATCH_COST_HEADER]: String(Math.ceil(cost)) };
}

export function readBatchCost(headers: Headers | undefined): number | undefined {
  const cost = Number(headers?.[BATCH_COST_HEADER]);
  return cost > 0 ? cost : undefined;
}
