import * as fc from "fast-check";
import { linkTo, expandedDirectories, pageStarts, parsePlace, withPageStarts, type Place } from "./place-text";

describe("the address of a place", () => {
  it("gives back every field", async () => {
    const text = fc.string({ unit: "grapheme", minLength: 1 });
    const places = fc.record<Place>(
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
        expect(parsePlace(new URL(linkTo(place), "http://host/").hash)).toEqual(place);
      }),
    );
  });

  it("drops malformed fields", () => {
    expect(parsePlace("#keys?revision=-1&from=1e3&whole=maybe&other=1&key=a?b")).toEqual({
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
    expect(expandedDirectories(parsePlace("#keys?key=/a/b/c"))).toEqual(["/a/", "/a/b/"]);
    expect(expandedDirectories(parsePlace("#keys?key=/a/b/c&open="))).toEqual([]);
  });
});
