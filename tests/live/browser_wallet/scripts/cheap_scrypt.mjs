// With `node --import`, this makes each backup cost a millisecond instead of a second.
import { scryptSync } from "node:crypto";
import { registerHooks } from "node:module";

export const scryptAsync = async (password, salt, { dkLen }) => scryptSync(password, salt, dkLen, { N: 16 });

registerHooks({
  resolve: (name, context, next) =>
    next(name === "@noble/hashes/scrypt.js" ? import.meta.url : name, context),
});
