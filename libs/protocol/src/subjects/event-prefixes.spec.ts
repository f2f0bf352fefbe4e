import { binaryStringToBytes, utf8 } from "@quorate/base";
import { eventPrefixBytes, prefixEventsSubject, hasAnyPrefix, isEventPrefix } from "./event-prefixes";
import { parseClusterName, PublicSubjects } from "./public-subjects";

const subjects = new PublicSubjects(parseClusterName("c".repeat(64)));

describe("prefixes whose changes are published", () => {
  it.each(["jobs", "jobs/7", "", "a%/", "a%2/", "a,b/", `${"a".repeat(201)}/`])(
    "don't include %j",
    (text) => {
      expect(isEventPrefix(text)).toBe(false);
    },
  );

  it("can name any byte, and always have a subject", () => {
    expect(eventPrefixBytes("é%2C%25%ff/")).toEqual(Uint8Array.from([0xc3, 0xa9, 0x2c, 0x25, 0xff, 0x2f]));
    const longest = `${"€".repeat(200)}/`;
    expect(isEventPrefix(longest)).toBe(true);
    expect(prefixEventsSubject(subjects, utf8(longest))).toBeDefined();
  });

  it("have a subject that matches their keys, and no others", () => {
    const letters = ["a", "/", ".", "*", ">", "%", " ", "\xff"];
    const longer = (texts: string[]): string[] => texts.flatMap((text) => letters.map((one) => text + one));
    const short = ["", ...letters, ...longer(letters)];
    const keys = [...short, ...longer(short), ...longer(longer(short))].map(binaryStringToBytes);
    for (const prefix of short.map((text) => binaryStringToBytes(`${text}/`))) {
      const start = prefixEventsSubject(subjects, prefix)!.replace("*", "put").slice(0, -1);
      const heard = keys.filter((key) => subjects.event("put", key)!.startsWith(start));
      expect(heard).toEqual(keys.filter((key) => hasAnyPrefix([prefix], key)));
    }
  });
});
