import {
  callerFromReplySubject,
  SERVICE_HEADER,
  serviceHeaders,
  parseServiceHeader,
  flowOfSender,
} from "./senders";

describe("inboxOf", () => {
  it.each([
    ["_INBOX.gHRvy6xBWlXBbKXkRAXqIJ.r.0", "_INBOX.XkRAXqIJ"],
    ["quorate.c.inbox.anonymous.gHRvy6xBWlXBbKXkRAXqIJ.r.0", "quorate.c.inbox.anonymous.XkRAXqIJ"],
    ["quorate.c.inbox.U1.gHRvy6xBWlXBbKXkRAXqIJ.r.0", "quorate.c.inbox.U1"],
    ["mine", "mine"],
  ])("names the caller of %s without the name that opens its inbox", (reply, name) => {
    expect(callerFromReplySubject(reply)).toBe(name);
  });
});

describe("the name of a service", () => {
  it.each([
    ["orders", "orders"],
    ["Zürich 注文 v1.2", "Zürich 注文 v1.2"],
    ["a\r\nAuthorization: x", "a__Authorization: x"],
    ['\x1b[2J<b>"\\\u202e', "__2J_b____"],
    ["(other)", "_other_"],
    ["100%41", "100_41"],
    ["x".repeat(1000), "x".repeat(64)],
    [`${"x".repeat(63)}𠮷`, `${"x".repeat(63)}_`],
  ])("is sent in ASCII and shown safely: %j", (name, shown) => {
    const header = serviceHeaders(name)?.[SERVICE_HEADER];
    expect(header).toMatch(/^[!-~]+$/);
    expect(parseServiceHeader(header)).toBe(shown);
  });

  it("is made safe where it arrives, since any client can send one", () => {
    const headers = ["Zürich", "%1B%0A<i>", "50%", "y".repeat(9000), "%20", ""];
    expect(headers.map(parseServiceHeader)).toEqual([
      "Zürich",
      "___i_",
      "50_",
      "y".repeat(64),
      undefined,
      undefined,
    ]);
  });

  it("counts as a connection in shares, and not at all beside a user", () => {
    const sender = { address: "_INBOX.XkRAXqIJ", service: "user root" };
    expect(flowOfSender(sender)).toEqual(["nats", "service user root"]);
    expect(flowOfSender({ ...sender, caller: { user: "ann" } })).toEqual(["user ann", sender.address]);
  });
});
