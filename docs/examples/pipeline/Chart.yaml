apiVersion: v2
name: shop
description: A service whose program and config are deployed together
version: 1.0.0
