import { decide } from "../src/decide";
import type { Answers, Facts, Flags, Folder, Greeting, MeasuredCopy, Notice } from "../src/facts";
import type { Identity, MemberRecord } from "../src/record";
import type { Step } from "../src/step";

export const FLAGS: Flags = {
  ...{ name: "m1", peerUrls: ["http://m1"], cluster: "c", givenCluster: undefined, givenIds: undefined },
  ...{ whenEmpty: "found", founders: [{ id: 1n, name: "m1" }], without: [], givenPeers: [], mustJoin: false },
  ...{ requestedRole: "return", autoHeal: false, forceNewCluster: false, hasOwnBroker: true, isApart: false },
  ...{ loneWaitMs: 0, joinWaitMs: 0, clusterIdOf: () => 8n, brokersOf: (cluster) => cluster },
};
export const IDENTITY: Identity = {
  ...{ name: "m1", memberId: 1n, clusterId: 8n, cluster: "c" },
  ...{ origin: "founder", hasRun: true, peers: ["http://m2"] },
};
export const LINEAGE = { clusterId: 8n, mark: 5, ancestors: [] };
export const RUN: MemberRecord = { hasBegun: true, directoryId: "d", identity: IDENTITY, lineage: LINEAGE };
export const LEADER: Notice = { sender: 2n, name: "m2", term: 3, leader: 2n, lineage: LINEAGE };
export const FORK = { term: 2, index: 10, revision: 6 };
export const REPLACED_AT = 5000;
export const FENCE = {
  part: "log",
  why: "",
  isOnlyCopy: false,
  memberId: 1n,
  explanation: "damaged",
} as const;
export const RAFT_NODE = {
  givenIds: { memberId: 1n, clusterId: 8n },
  isApart: true,
  hasOwnBroker: false,
  peerUrls: [],
};
export const EMPTY = { contents: "empty", record: { hasBegun: false, directoryId: "d" } } as const;
export const OFFLINE = { network: undefined };
const SILENCE: Partial<Answers> = {
  ...{
    greetings: [],
    callers: [],
    founders: [],
    notices: [],
    members: "unconfirmed",
    reports: [],
    voters: [],
  },
  ...{ room: { hindrance: undefined }, copy: copyUpTo(10) },
};

export function copyUpTo(index: number): MeasuredCopy {
  const last = { term: 2, index };
  return { last, committed: last, revision: index - 4, fromRevision: undefined, fork: FORK };
}

export function greeting(name: string, more: Partial<Greeting> = {}): Greeting {
  return { name, url: `http://${name}`, cluster: "c", brokerCluster: "c", ancestors: [], ...more };
}

export function asks(about: string, more: object = {}): object {
  return { kind: "ask", question: { about, ...more } };
}

export function says(text: RegExp): { readonly text: unknown } {
  return { text: expect.stringMatching(text) };
}

export function successor(mark: number): Greeting {
  return {
    url: "http://m2",
    name: "m2",
    cluster: "c",
    brokerCluster: "c~9",
    ancestors: [{ clusterId: 8n, mark, fork: FORK, replacedAt: REPLACED_AT }],
  };
}

/** A member that has run, hears nobody, and is connected, unless the arguments say otherwise. */
export function factsOf(
  flags: Partial<Flags>,
  folder: Partial<Folder> = {},
  heard: object = {},
  more: Partial<Facts> = {},
): Facts {
  return {
    flags: { ...FLAGS, ...flags },
    folder: { path: "dir", contents: "member", record: RUN, ...folder },
    heard: { ...SILENCE, ...heard },
    network: { cluster: "c", brokerCluster: "c", ancestors: [], peers: [] },
    drawn: { directoryId: "new", memberId: 77n, clusterId: { renamed: 20n, separated: 21n } },
    ...{ met: [], takeover: undefined, elapsedMs: 0, ...more },
  };
}

export function next(...given: Parameters<typeof factsOf>): Step {
  return decide(factsOf(...given));
}
