import type { EntryId, LogIndex, Term } from "@quorate/raft";
import { decodeNodeResponse, type NodeResponse } from "@quorate/wire";
import { Proposals } from "./proposals";
import type { LeadershipView } from "../messages/raft-messages";

const VIEW: LeadershipView = { term: 4 as Term, leader: undefined };
const RESPONSE = Uint8Array.of(1, 2, 3);

const at = (term: number, index: number): EntryId => ({ term: term as Term, index: index as LogIndex });

function open(proposals: Proposals): { id: number; responses: Uint8Array[] } {
  const responses: Uint8Array[] = [];
  const id = proposals.open({ span: undefined, respond: (response) => responses.push(response) });
  return { id, responses };
}

function accepted(proposals: Proposals, { term, index }: EntryId): Uint8Array[] {
  const { id, responses } = open(proposals);
  proposals.accepted(id, index, term);
  return responses;
}

function refusedBy(responses: readonly Uint8Array[]): NodeResponse {
  expect(responses).toHaveLength(1);
  return decodeNodeResponse(responses[0]!);
}

describe("Proposals", () => {
  it("answers once, with the response of the applier", () => {
    const proposals = new Proposals();
    const responses = accepted(proposals, at(3, 7));
    expect(proposals.pendingResponses([at(3, 6), at(3, 7)])).toEqual([{ index: 7, answerAs: undefined }]);
    const response = { ...at(3, 7), bytes: RESPONSE };
    proposals.responded([response, response]);
    expect(responses).toEqual([RESPONSE]);
    expect(proposals.size).toBe(0);
  });

  it("answers a refusal with its reason and the leader", () => {
    const proposals = new Proposals();
    const { id, responses } = open(proposals);
    proposals.refused(id, "wrong-term", VIEW);
    expect(refusedBy(responses)).toEqual({ kind: "refused", refusal: { reason: "wrong-term", ...VIEW } });
  });

  it('answers "superseded" once an entry of another term is committed at the index', () => {
    const proposals = new Proposals();
    const responses = accepted(proposals, at(3, 7));
    expect(proposals.pendingResponses([at(5, 7)])).toEqual([]);
    expect(refusedBy(responses)).toMatchObject({ refusal: { reason: "superseded" } });
    expect(proposals.size).toBe(0);
  });

  it("leaves an older proposal open while a newer one has its index, because another member may still hold it", () => {
    const proposals = new Proposals();
    const older = accepted(proposals, at(3, 7));
    const newer = accepted(proposals, at(5, 7));
    expect(older).toEqual([]);
    expect(proposals.pendingResponses([at(3, 7)])).toEqual([{ index: 7, answerAs: undefined }]);
    proposals.responded([{ ...at(3, 7), bytes: RESPONSE }]);
    expect(older).toEqual([RESPONSE]);
    expect(refusedBy(newer)).toMatchObject({ refusal: { reason: "superseded" } });
  });
});
