import { utf8 } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import { parseClusterName } from "@quorate/protocol";
import { Subjects } from "@quorate/wire";
import { eventStatus } from "./event-status";

describe("eventStatus", () => {
  const subjects = new Subjects(parseClusterName("c1"));
  const published = 0 as Revision;
  const subjectFor = (request: string): string =>
    eventStatus(utf8(request), "text/json", { subjects, published, isPublishingForbidden: false }).subject;

  it.each([
    ["", "quorate.c1.event.>"],
    ['{"prefix":true}', "quorate.c1.event.>"],
    ['{"key":"jobs/7.x"}', "quorate.c1.event.*.jobs.7%2ex"],
    ['{"key":"jobs/","prefix":true}', "quorate.c1.event.*.jobs.>"],
    ['{"key":"/","prefix":true}', "quorate.c1.event.*.%.>"],
    ['{"key":"/a/","prefix":true}', "quorate.c1.event.*.%.a.>"],
  ])("answers %s with %s", (request, subject) => {
    expect(subjectFor(request)).toBe(subject);
  });

  it("tells that there are no events while authentication is on", () => {
    const status = eventStatus(utf8(""), "text/json", { subjects, published, isPublishingForbidden: true });
    expect(status).toMatchObject({
      event_subjects: "off",
      reason: expect.stringContaining("use a watch") as string,
    });
  });

  it.each([
    ['{"key":"a/b/7"}', { event_subjects: "on" }],
    ['{"key":"a/b/c/","prefix":true}', { event_subjects: "on" }],
    ['{"key":"a/","prefix":true}', { event_subjects: "on", only: ["quorate.c1.event.*.a.b.>"] }],
    ["", { event_subjects: "on", only: ["quorate.c1.event.*.a.b.>", "quorate.c1.event.*.c.>"] }],
    ['{"key":"a/"}', { event_subjects: "off" }],
    ['{"key":"a/bc/","prefix":true}', { event_subjects: "off" }],
  ])("tells whether %s is among the chosen prefixes", (request, expected) => {
    const publishing = {
      subjects,
      published,
      isPublishingForbidden: false,
      prefixes: [utf8("a/b/"), utf8("c/")],
    };
    const { event_subjects, only } = eventStatus(utf8(request), "text/json", publishing);
    expect({ event_subjects, only }).toEqual(expected);
  });

  it("refuses a prefix that no wildcard can match", () => {
    expect(() => subjectFor('{"key":"jobs","prefix":true}')).toThrow("below a slash");
  });
});
