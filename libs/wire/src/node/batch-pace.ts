type Headers = Readonly<Record<string, string>>;

/** On a proposal while more requests wait in its gateway: whose they are. */
const BACKLOG_HEADER = "Quorate-Backlog";
/** On the leader's response while it wants smaller batches: their highest cost. */
const BATCH_COST_HEADER = "Quorate-Batch-Cost";
const CLIENT_CHARACTERS_MAX = 128;

export function backlogHeaders(client: string): Headers {
  const plain = client
    .slice(0, CLIENT_CHARACTERS_MAX)
    .replace(/[^!-~]/g, (other) => `%${other.charCodeAt(0)}`);
  return { [BACKLOG_HEADER]: plain };
}

export function backlogOf(headers: Headers | undefined): string | undefined {
  return headers?.[BACKLOG_HEADER];
}

export function batchCostHeaders(cost: number): Headers {
  return { [BATCH_COST_HEADER]: String(Math.ceil(cost)) };
}

export function batchCostOf(headers: Headers | undefined): number | undefined {
  const cost = Number(headers?.[BATCH_COST_HEADER]);
  return cost > 0 ? cost : undefined;
}
