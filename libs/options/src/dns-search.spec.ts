import { dnsSearchNames } from "./dns-search";

describe("dnsSearchNames", () => {
  it.each([
    ["the name first", "search a b.c", ["s.t", "s.t.a", "s.t.b.c"]],
    ["a name with too few dots last", "search a\noptions rotate ndots:2", ["s.t.a", "s.t"]],
    ["only the last list of domains", "search a\ndomain\tb c\r\n# search d\n; search e", ["s.t", "s.t.b"]],
    ["the machine's domain if no other is set", "search .", ["s.t", "s.t.lan.test"]],
  ])("tries %s", (_what, settings, names) => {
    expect(dnsSearchNames("s.t", settings, "host.lan.test")).toEqual(names);
  });

  it("adds nothing to a name with a final dot, or on a machine without a domain", () => {
    expect(dnsSearchNames("s.t.", "search a", "host")).toEqual(["s.t."]);
    expect(dnsSearchNames("s.t", "", "host")).toEqual(["s.t"]);
  });
});
