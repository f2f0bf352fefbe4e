import * as fc from "fast-check";
import {
  linkTo,
  expandedDirectories,
  pageStarts,
  parseRoute,
  withPageStarts,
  type ViewRoute,
} from "./view-route";

describe("the address of a place", () => {
  it("gives back every field", async () => {
    const text = fc.string({ unit: "grapheme", minLength: 1 });
    const places = fc.record<ViewRoute>(
      {
        view: fc.constant("keys"),
        prefix: text,
        key: text,
        open: fc.array(text),
        page: fc.array(text),
        revision: fc.integer({ min: 1, max: Number.MAX_SAFE_INTEGER }),
        whole: fc.constant(true),
      },
      { requiredKeys: ["view"] },
    );
    await fc.assert(
      fc.property(places, (place) => {
        expect(parseRoute(new URL(linkTo(place), "http://host/").hash)).toEqual(place);
      }),
    );
  });

  it("drops malformed fields", () => {
    expect(parseRoute("#keys?revision=-1&from=1e3&whole=maybe&other=1&key=a?b")).toEqual({
      view: "keys",
      key: "a?b",
    });
  });

  it("keeps the pages of nested lists apart", () => {
    const place = withPageStarts(withPageStarts({ view: "keys" }, "a/", ["a/b/1", "a/c"]), "a/b/", ["a/b/2"]);
    expect(["", "a/", "a/b/"].map((list) => pageStarts(place, list))).toEqual([
      [],
      ["a/b/1", "a/c"],
      ["a/b/2"],
    ]);
  });

  it("opens the directories around a key, until the user closes them", () => {
    expect(expandedDirectories(parseRoute("#keys?key=/a/b/c"))).toEqual(["/a/", "/a/b/"]);
    expect(expandedDirectories(parseRoute("#keys?key=/a/b/c&open="))).toEqual([]);
  });
});
