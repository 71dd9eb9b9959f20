// `node ethers_recovered.mjs PASSWORD FILE…`: prints the address in each file, and those of m and m/0/7 for an xprv.
import { readFileSync } from "node:fs";
import { HDNodeWallet, Wallet } from "ethers";

const [password, ...files] = process.argv.slice(2);
for (const file of files) {
  const text = readFileSync(file, "utf8").trim();
  if (file.endsWith(".hex")) {
    console.log(new Wallet(text).address);
  } else if (file.endsWith(".json")) {
    console.log(Wallet.fromEncryptedJsonSync(text, password).address);
  } else {
    const root = HDNodeWallet.fromExtendedKey(text);
    console.log(root.address, root.derivePath("m/0/7").address);
  }
}
