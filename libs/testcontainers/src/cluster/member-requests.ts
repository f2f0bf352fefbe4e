const REQUEST_TIMEOUT_MS = 1000;

export interface MemberStatus {
  readonly memberId: string;
  /** The leader's id, or "0" if the member knows none. */
  readonly leaderId: string;
  readonly term: number;
}

/**
 * Returns whether a member serves and has caught up with the leader.
 *
 * @param excludedCheck The name of a `/readyz` check to skip.
 */
export async function isReady(endpoint: string, excludedCheck?: string): Promise<boolean> {
  const query = excludedCheck === undefined ? "" : `?exclude=${excludedCheck}`;
  const response = await fetch(`${endpoint}/readyz${query}`, {
    signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS),
  });
  await response.text(); // frees the connection
  return response.ok;
}

export async function statusOf(endpoint: string): Promise<MemberStatus> {
  const { header, leader, raftTerm } = (await postJson(endpoint, "maintenance/status")) as {
    readonly header: { readonly member_id: string };
    readonly leader?: string;
    readonly raftTerm?: string;
  };
  return { memberId: header.member_id, leaderId: leader ?? "0", term: Number(raftTerm ?? 0) };
}

/**
 * Returns the ids of the leases that a member knows. Only the leader is sure to know all acknowledged leases.
 */
export async function leasesOf(endpoint: string): Promise<bigint[]> {
  const { leases = [] } = (await postJson(endpoint, "lease/leases")) as {
    leases?: { readonly ID: string }[];
  };
  return leases.map(({ ID }) => BigInt(ID));
}

/**
 * Returns the names of the members by their ids. The read is linearizable, so the member first applies
 * everything that was acknowledged.
 */
export async function namesOf(endpoint: string): Promise<ReadonlyMap<string, string>> {
  const { members } = (await postJson(endpoint, "cluster/member/list", { linearizable: true })) as {
    readonly members: readonly { readonly ID: string; readonly name: string }[];
  };
  return new Map(members.map(({ ID, name }) => [ID, name]));
}

async function postJson(endpoint: string, operation: string, request: object = {}): Promise<unknown> {
  const response = await fetch(`${endpoint}/v3/${operation}`, {
    method: "POST",
    body: JSON.stringify(request),
    signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS),
  });
  const text = await response.text();
  if (!response.ok) throw new Error(`${endpoint} answers ${response.status}: ${text}`);
  return JSON.parse(text);
}
