import { writeUint32 } from "@quorate/base";
import { TreeWriter } from "./tree-writer";

describe("TreeWriter", () => {
  it.each([100, 1000, 2100, 4200, 9000, 100_000])(
    "wastes at most a tenth of its pages on rows of %i bytes",
    (valueBytes) => {
      const rows = 500;
      let written = 0;
      const tree = new TreeWriter({ sink: { pageBytes: 4096, append: ({ length }) => (written += length) } });
      for (let at = 0; at < rows; at += 1) {
        const key = new Uint8Array(4);
        writeUint32(key, 0, at);
        tree.put(key, new Uint8Array(valueBytes));
      }
      tree.end();
      const elementBytes = 16 + 4 + valueBytes;
      expect(written).toBeLessThan(1.1 * rows * elementBytes + 2 * 4096);
    },
  );
});
