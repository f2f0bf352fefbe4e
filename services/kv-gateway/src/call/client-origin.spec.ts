import { inboxOf } from "./client-origin";

describe("inboxOf", () => {
  it.each([
    ["_INBOX.gHRvy6xBWlXBbKXkRAXqIJ.r.0", "_INBOX.XkRAXqIJ"],
    ["quorate.c.inbox.anonymous.gHRvy6xBWlXBbKXkRAXqIJ.r.0", "quorate.c.inbox.anonymous.XkRAXqIJ"],
    ["quorate.c.inbox.U1.gHRvy6xBWlXBbKXkRAXqIJ.r.0", "quorate.c.inbox.U1"],
    ["mine", "mine"],
  ])("names the caller of %s without the name that opens its inbox", (reply, name) => {
    expect(inboxOf(reply)).toBe(name);
  });
});
