<?xml version="1.0" encoding="UTF-8"?>
<!--
  Builds and tests the jar with which Kafka reloads its keystore and truststore files. All versions are pinned, including
  that of the compiler, and the timestamps in the jar are fixed. So every JDK from 17 on builds the same bytes.

  images/ssl-engine/build.sh               builds ssl-engine.jar, which is a part of kraftlet's binary
  mvn -f images/ssl-engine/pom.xml test    runs the tests
-->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>dev.kraftlet</groupId>
  <artifactId>ssl-engine</artifactId>
  <version>1</version>
  <packaging>jar</packaging>

  <properties>
    <!-- Kafka 3.7 supports Java 8. Kafka 4.x needs a newer Java, which runs the same classes. -->
    <maven.compiler.release>8</maven.compiler.release>
    <project.build.sourceEncoding>UTF-8</project.build.sourceEncoding>
    <project.build.outputTimestamp>2026-01-01T00:00:00Z</project.build.outputTimestamp>
    <!-- The build folder. The scripts in e2e set it to a folder in their cache. -->
    <build.folder>${project.basedir}/target</build.folder>
    <!-- build.sh sets the hash of the source files, which a test of kraftlet compares with the files. -->
    <source.sha256>unknown</source.sha256>
  </properties>

  <dependencies>
    <dependency>
      <groupId>org.apache.kafka</groupId>
      <artifactId>kafka-clients</artifactId>
      <version>3.9.2</version>
      <scope>provided</scope>
    </dependency>
    <!-- Kafka and its clients log with it. -->
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-api</artifactId>
      <version>1.7.36</version>
      <scope>provided</scope>
    </dependency>
    <dependency>
      <groupId>org.junit.jupiter</groupId>
      <artifactId>junit-jupiter</artifactId>
      <version>6.1.3</version>
      <scope>test</scope>
    </dependency>
  </dependencies>

  <build>
    <directory>${build.folder}</directory>
    <finalName>ssl-engine</finalName>
    <plugins>
      <plugin>
        <groupId>org.apache.maven.plugins</groupId>
        <artifactId>maven-clean-plugin</artifactId>
        <version>3.5.0</version>
      </plugin>
      <plugin>
        <groupId>org.apache.maven.plugins</groupId>
        <artifactId>maven-resources-plugin</artifactId>
        <version>3.5.0</version>
      </plugin>
      <plugin>
        <groupId>org.apache.maven.plugins</groupId>
        <artifactId>maven-compiler-plugin</artifactId>
        <version>3.16.0</version>
        <configuration>
          <compilerArgs>
            <arg>-Xlint:all,-options,-serial,-try</arg>
            <arg>-Werror</arg>
          </compilerArgs>
        </configuration>
        <executions>
          <!-- Each release of javac writes other class files. Eclipse's compiler does not come with the JDK. -->
          <execution>
            <id>default-compile</id>
            <configuration>
              <compilerId>eclipse</compilerId>
              <compilerArgs combine.self="override">
                <arg>-warn:-serial</arg>
              </compilerArgs>
              <failOnWarning>true</failOnWarning>
            </configuration>
          </execution>
        </executions>
        <dependencies>
          <dependency>
            <groupId>org.codehaus.plexus</groupId>
            <artifactId>plexus-compiler-eclipse</artifactId>
            <version>2.17.0</version>
          </dependency>
          <dependency>
            <groupId>org.eclipse.jdt</groupId>
            <artifactId>ecj</artifactId>
            <version>3.47.0</version>
          </dependency>
        </dependencies>
      </plugin>
      <plugin>
        <groupId>org.apache.maven.plugins</groupId>
        <artifactId>maven-surefire-plugin</artifactId>
        <version>3.7.0</version>
      </plugin>
      <plugin>
        <groupId>org.apache.maven.plugins</groupId>
        <artifactId>maven-jar-plugin</artifactId>
        <version>3.5.1</version>
        <configuration>
          <!-- The JDK version, the generated pom and the output of zlib would differ between machines. -->
          <archive>
            <compress>false</compress>
            <addMavenDescriptor>false</addMavenDescriptor>
            <manifest>
              <addDefaultEntries>false</addDefaultEntries>
            </manifest>
            <manifestEntries>
              <Source-SHA-256>${source.sha256}</Source-SHA-256>
            </manifestEntries>
          </archive>
        </configuration>
      </plugin>
    </plugins>
  </build>
</project>
