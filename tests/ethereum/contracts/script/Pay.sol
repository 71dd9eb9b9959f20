// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.26;

import {IERC20} from "@openzeppelin/contracts/token/ERC20/IERC20.sol";

interface Cheats {
    function broadcast() external;
}

/// A script for `forge script`, which makes one payment with a token.
contract Pay {
    function run(IERC20 token, address to, uint256 amount) external {
        Cheats(address(uint160(uint256(keccak256("hevm cheat code"))))).broadcast();
        token.transfer(to, amount);
    }
}
