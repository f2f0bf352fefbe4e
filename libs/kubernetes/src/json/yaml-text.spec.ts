import * as fc from "fast-check";
import { parse } from "yaml";
import type { Json } from "./json";
import { yamlText } from "./yaml-text";

describe("yamlText", () => {
  it("has the layout of kubectl", () => {
    const object = {
      spec: { list: [{ name: "a", args: ["-v"] }], none: {} },
      data: { file: "a\nb\n", on: "1", size: "5Gi" },
    };
    expect(yamlText(object)).toBe(
      'data:\n  file: |\n    a\n    b\n  "on": "1"\n  size: 5Gi\nspec:\n  list:\n  - args:\n    - "-v"\n    name: a\n  none: {}\n',
    );
  });

  it("is read back as the same value by both versions of YAML", async () => {
    const pieces = fc.constantFrom(
      "a",
      "No",
      "null",
      "1",
      "0x",
      "e",
      "_",
      ".",
      "-",
      ":",
      " ",
      "#",
      "\n",
      "\t",
      "\r",
      "'",
      "\x1b",
      "\u2028",
    );
    const text = fc.string({ unit: pieces, maxLength: 6 });
    const { value } = fc.letrec<{ value: Json }>((tie) => ({
      value: fc.oneof(
        { maxDepth: 3 },
        text,
        fc.constantFrom(null, true, 0, -1.5),
        fc.array(tie("value"), { maxLength: 3 }),
        fc.dictionary(text, tie("value"), { maxKeys: 3, noNullPrototype: true }),
      ),
    }));
    await fc.assert(
      fc.property(value, (json) => {
        for (const version of ["1.1", "1.2"] as const)
          expect(parse(yamlText({ json }), { version })).toEqual({ json });
      }),
      { numRuns: 200 },
    );
  });
});
