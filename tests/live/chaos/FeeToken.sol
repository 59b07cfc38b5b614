// SPDX-License-Identifier: MIT
pragma solidity ^0.8.20;

// A token that keeps 2% of each transfer, and returns false instead of paying a contract.
contract FeeToken {
    event Transfer(address indexed from, address indexed to, uint256 value);

    uint8 public constant decimals = 6;
    mapping(address => uint256) public balanceOf;

    function mint(address to, uint256 value) external {
        balanceOf[to] += value;
    }

    function transfer(address to, uint256 value) external returns (bool) {
        if (to.code.length > 0) return false;
        move(address(this), value / 50);
        move(to, value - value / 50);
        return true;
    }

    function move(address to, uint256 value) private {
        balanceOf[msg.sender] -= value;
        balanceOf[to] += value;
        emit Transfer(msg.sender, to, value);
    }
}
