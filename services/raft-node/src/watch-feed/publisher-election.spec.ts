import type { Revision } from "@quorate/mvcc";
import type { Term } from "@quorate/raft";
import type { PublisherElectionRequest } from "@quorate/wire";
import { PublisherElection } from "./publisher-election";

type SourceId = PublisherElectionRequest["source"];

const [a, b] = [0xan as SourceId, 0xbn as SourceId];
const term = 3 as Term;

function claim(source: SourceId, published = 0, holds = false) {
  return { source, published: published as Revision, holds };
}

/** An election on a node that has led long enough to elect any candidate. */
function newElection(): PublisherElection {
  const election = new PublisherElection({ ttlMs: 100, requestMs: 30 });
  election.handleRequest(claim(a), term, -30);
  return election;
}

describe("PublisherElection", () => {
  it("elects the first fan-out that asks, while it keeps asking", () => {
    const election = newElection();
    expect(election.handleRequest(claim(a), term, 0).holder).toBe(a);
    expect(election.handleRequest(claim(b), term, 99).holder).toBe(a);
    expect(election.handleRequest(claim(a), term, 99).holder).toBe(a);
    expect(election.handleRequest(claim(b), term, 198).holder).toBe(a);
  });

  it("elects another one when the publisher is silent, and keeps that one when the first returns", () => {
    const election = newElection();
    election.handleRequest(claim(a), term, 0);
    expect(election.handleRequest(claim(b), term, 100).holder).toBe(b);
    expect(election.handleRequest(claim(a), term, 101).holder).toBe(b);
  });

  it("tells the next publisher the highest published revision", () => {
    const election = newElection();
    election.handleRequest(claim(a, 7), term, 0);
    election.handleRequest(claim(b, 5), term, 10);
    expect(election.handleRequest(claim(b), term, 200)).toEqual({ holder: b, published: 7 });
  });

  it("keeps the publisher in a new term, and the published revision", () => {
    const election = newElection();
    election.handleRequest(claim(a, 7), term, 0);
    const next = (term + 1) as Term;
    expect(election.handleRequest(claim(b), next, 1)).toEqual({ holder: undefined, published: 7 });
    expect(election.handleRequest(claim(a, 8, true), next, 2)).toEqual({ holder: a, published: 8 });
    expect(election.handleRequest(claim(b), next, 50).holder).toBe(a);
  });

  it("elects any fan-out in a new term, once the old publisher has had time to ask", () => {
    const election = newElection();
    const next = (term + 1) as Term;
    expect(election.handleRequest(claim(b), next, 1).holder).toBeUndefined();
    expect(election.handleRequest(claim(b), next, 30).holder).toBeUndefined();
    expect(election.handleRequest(claim(b), next, 31).holder).toBe(b);
    expect(election.handleRequest(claim(a, 0, true), next, 32).holder).toBe(b);
  });
});
