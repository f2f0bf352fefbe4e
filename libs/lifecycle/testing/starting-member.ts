import { describeRefusal, describeWait, startWarningText } from "../src/advice";
import type {
  QueryResponses,
  StartInput,
  Flags,
  DiskState,
  PeerServerInfo,
  PeerLeaderNotice,
  OwnData,
} from "../src/inputs";
import { ACTIVE_RECORD, NO_RECORD, type Identity, type MemberRecord, type Retired } from "../src/record";
import { decide } from "../src/start";
import type { Step } from "../src/step";

/** Responses to a starting member's queries. Each needs only the fields that the test depends on. */
export type FakeResponses = Partial<Record<keyof QueryResponses, unknown>>;

export const FLAGS: Flags = {
  name: "m1",
  peerUrls: ["http://m1"],
  cluster: "c",
  explicitCluster: undefined,
  explicitIds: undefined,
  whenEmpty: "found",
  initialMembers: [{ id: 1n, name: "m1" }],
  without: [],
  seedPeerUrls: [],
  mustJoin: false,
  requestedRole: "return",
  autoHeal: false,
  forceNewCluster: false,
  hasOwnBroker: true,
  isSeparateNode: false,
  incomingWaitMs: 0,
  joinWaitMs: 0,
  deriveClusterId: () => 8n,
  brokerClusterName: (cluster) => cluster,
};
export const RAFT_NODE = {
  explicitIds: { memberId: 1n, clusterId: 8n },
  isSeparateNode: true,
  hasOwnBroker: false,
  peerUrls: [],
};
export const NODE_WITHOUT_IDS = { ...RAFT_NODE, explicitIds: undefined, explicitCluster: "c" };

export const IDENTITY: Identity = {
  name: "m1",
  memberId: 1n,
  clusterId: 8n,
  cluster: "c",
  origin: "founder",
  hasRun: true,
  peers: ["http://m2"],
};
export const LINEAGE = { clusterId: 8n, mark: 5, ancestors: [] };
export const AGREEMENT = { clusterId: 8n, directories: new Map([[1n, "d"]]) };
/** The record of a member that has run. */
export const USED_RECORD: MemberRecord = {
  ...ACTIVE_RECORD,
  directoryId: "d",
  identity: IDENTITY,
  lineage: LINEAGE,
};
export const JOINING = { state: "joining", memberId: 7n } as const;
export const ADMITTED = { state: "admitted", memberId: 7n } as const;
export const CORRUPTION = {
  part: "log",
  why: "",
  isOnlyCopy: false,
  memberId: 1n,
  explanation: "damaged",
} as const;

/** A directory before its first start. */
export const UNUSED_DIRECTORY = { contents: "empty", record: NO_RECORD } as const;
/** A directory that has nothing but its id. */
export const EMPTY_DIRECTORY = { contents: "empty", record: { ...NO_RECORD, directoryId: "d" } } as const;

export const LEADER: PeerLeaderNotice = { sender: 2n, name: "m2", term: 3, leader: 2n, lineage: LINEAGE };
export const FOLLOWER = { ...LEADER, sender: 3n, leader: undefined };
/** The responses of a cluster whose leader would admit the member. */
export const GRANTED = { notices: [LEADER], dryRun: { kind: "granted", clusterId: 8n } };
export const FORK = { term: 2, index: 10, revision: 6 };
export const REPLACED_AT = 5000;
export const OFFLINE = { network: undefined };

/** Matches the step in which a member stores a new random id, to ask the leader for admission. */
export const STORES_NEW_ID = { kind: "write", record: { membership: { state: "joining", memberId: 77n } } };

const NO_PEER_RESPONDS: Partial<QueryResponses> = {
  serverInfos: [],
  callers: [],
  initialMembers: [],
  notices: [],
  members: "unconfirmed",
  reports: [],
  voters: [],
  storedPeerUrls: [],
  diskSpace: { problem: undefined },
  ownData: dataUpTo(10),
};

export function dataUpTo(index: number): OwnData {
  const last = { term: 2, index };
  return { last, committed: last, revision: index - 4, fromRevision: undefined, fork: FORK };
}

/** Returns the directory of a member that has run, with these changes in its record. */
export function usedDirectoryWith(overrides: Partial<MemberRecord>): Pick<DiskState, "record"> {
  return { record: { ...USED_RECORD, ...overrides } };
}

export function directoryUsedBy(overrides: Partial<Identity>): Pick<DiskState, "record"> {
  return usedDirectoryWith({ identity: { ...IDENTITY, ...overrides } });
}

export function retiredDirectory(
  state: Retired["state"],
  overrides: Pick<Retired, "extraWrites"> & { readonly fromIndex?: number } = {},
): Pick<DiskState, "record"> {
  return usedDirectoryWith({ retirement: { state, clusterId: 8n, ...overrides } });
}

export function emptyDirectoryWith(overrides: Partial<MemberRecord>): Pick<DiskState, "contents" | "record"> {
  return { ...EMPTY_DIRECTORY, record: { ...EMPTY_DIRECTORY.record, ...overrides } };
}

export function serverInfo(name: string, overrides: Partial<PeerServerInfo> = {}): PeerServerInfo {
  return { name, url: `http://${name}`, cluster: "c", brokerCluster: "c", ancestors: [], ...overrides };
}

/** Returns the greeting of a cluster that has replaced the cluster 8 with this mark. */
export function successorWithMark(mark: number): PeerServerInfo {
  const ancestors = [{ clusterId: 8n, mark, fork: FORK, replacedAt: REPLACED_AT }];
  return serverInfo("m2", { brokerCluster: "c~9", ancestors });
}

export function listedMember(id: bigint, name: string, hasRun: boolean): object {
  return { id, peerUrls: [`http://${name}`], role: "voter", clientUrls: hasRun ? ["http://client"] : [] };
}

/** Returns a list of m2 and these members. */
export function memberListWith(...members: object[]): object {
  return { clusterId: 8n, members: [listedMember(2n, "m2", true), ...members] };
}

export function queryStep(about: string, overrides: object = {}): object {
  return { kind: "ask", query: { about, ...overrides } };
}

export function joinStep(memberId: bigint): object {
  return { kind: "write", record: { identity: { memberId, origin: "joined" } } };
}

/** Matches the text that {@link withAdvice} adds. */
export function matchesText(text: RegExp): { readonly text: unknown } {
  return { text: expect.stringMatching(text) };
}

/**
 * Returns the start input of a member that has run, sees no peer, and is connected, unless the arguments say
 * otherwise.
 */
export function createStartInput(
  flags: Partial<Flags>,
  directory: Partial<DiskState> = {},
  responses: FakeResponses = {},
  overrides: Partial<StartInput> = {},
): StartInput {
  return {
    flags: { ...FLAGS, ...flags },
    directory: { path: "dir", contents: "member", record: USED_RECORD, ...directory },
    responses: { ...NO_PEER_RESPONDS, ...(responses as Partial<QueryResponses>) },
    network: { cluster: "c", brokerCluster: "c", ancestors: [], peers: [] },
    randomIds: { directoryId: "new", memberId: 77n, clusterId: { renamed: 20n, separated: 21n } },
    seenMembers: [],
    takeover: undefined,
    elapsedMs: 0,
    connectedMs: 0,
    ...overrides,
  };
}

export function decideNext(...args: Parameters<typeof createStartInput>): Step {
  return decide(createStartInput(...args));
}

/** Like {@link decideNext}, with what the operator is told. */
export function nextStepWithAdvice(...args: Parameters<typeof createStartInput>): object {
  return withAdvice(decideNext(...args), args[0]);
}

/**
 * Adds to a step the description of its reason, the `text` of its warning, or the `texts` of its warnings.
 */
export function withAdvice(step: Step | undefined, flags: Partial<Flags> = {}): object {
  if (step?.kind === "refuse")
    return { ...step, ...describeRefusal(step.reason, { ...FLAGS, ...flags }, "dir") };
  if (step?.kind === "wait") return { ...step, ...(step.reason && describeWait(step.reason)) };
  if (step?.kind === "run") return { ...step, texts: step.warnings.map(startWarningText) };
  return {
    ...step,
    ...(step && "warning" in step && step.warning && { text: startWarningText(step.warning) }),
  };
}
