import { EMPTY_BYTES } from "@quorate/base";
import { parseClusterName } from "@quorate/protocol";
import type { ServiceDefinition } from "@quorate/transport";
import { Subjects } from "@quorate/wire";
import { AgentServer, type AgentServerDependencies } from "./agent-server";

describe("AgentServer", () => {
  it("names an unknown method to its caller, and not to service discovery", async () => {
    const subjects = new Subjects(parseClusterName("c"));
    const transport = { serve: jest.fn<undefined, [ServiceDefinition]>(), publish: jest.fn() };
    await new AgentServer({ transport, subjects } as unknown as AgentServerDependencies).open();
    const countError = jest.fn();
    const subject = subjects.api("backup", "planted");
    const message = { subject, payload: EMPTY_BYTES, headers: undefined, reply: "_INBOX.a" };
    transport.serve.mock.calls[0]![0].endpoints[0]!.handler(message, countError);
    expect(countError.mock.calls).toEqual([["unknown method"]]);
    expect(JSON.stringify(transport.publish.mock.calls)).toContain("unknown method backup.planted");
  });
});
