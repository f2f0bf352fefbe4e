type Headers = Readonly<Record<string, string>>;

/**
 * The header of a proposal while more requests wait in its gateway. It names the client whose requests they
 * are.
 */
const BACKLOG_HEADER = "Quorate-Backlog";
/**
 * The header of the leader's response while it wants smaller batches. It has the highest cost that a batch
 * may have.
 */
const BATCH_COST_HEADER = "Quorate-Batch-Cost";
const CLIENT_CHARACTERS_MAX = 128;

export function backlogHeaders(client: string): Headers {
  const escaped = client
    .slice(0, CLIENT_CHARACTERS_MAX)
    .replace(/[^!-~]/g, (character) => `%${character.charCodeAt(0)}`);
  return { [BACKLOG_HEADER]: escaped };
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
