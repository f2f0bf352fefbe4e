// Must be loaded before libs/backup, which keeps zlib's functions. A spec uses `jest.mock` instead.
import zlib from "node:zlib";
import { instantZlib } from "../../../libs/backup/testing/instant-zlib";

const { zstdCompress, zstdDecompress } = instantZlib(zlib) as typeof zlib;
Object.defineProperties(zlib, {
  zstdCompress: { value: zstdCompress },
  zstdDecompress: { value: zstdDecompress },
});
